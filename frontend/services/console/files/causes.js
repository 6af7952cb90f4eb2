// One dead-letter queue: what its messages have in common, and the way back, with another value if they need one.
import { html, each } from './page/template.js';
import { count, many, moment } from './words.js';
import { load } from './api.js';
import { originsOf, redrive } from './queuedialogs.js';
import { scan, gaps } from './scan.js';
import { overtakeField } from './order.js';
import { openForm } from './dialog.js';
import { total, running, stageOf, progress, isQueue, targetField, wayBack, summary, sendBack, remove, TRACKED_MAX } from './deadletters.js';
import { getsDeadLetters, mayRedrive, mayRemove } from './permissions.js';

// What was sent back last from each queue, so that its page can say what became of that.
const returns = new Map();
const CAUSE = 'why it died'; // stands for what chasqui knows among the fields by which messages can be grouped
const pause = 2000; // how often these messages are followed

export function deadLetterPage(view, account, name) {
  const address = new URLSearchParams({ account, name });
  const chosen = new Set();
  let sample = null, wrong = '', by = null, turn = 0, stage = null;
  const look = async () => {
    const mine = ++turn;
    try {
      const found = await load(`causes?${address}`);
      if (mine !== turn) return;
      sample = found;
      for (const m of sample.messages) m.values = valuesOf(m);
      for (const id of chosen) if (!sample.messages.some((m) => m.id === id)) chosen.delete(id);
      by ??= found.common.apart ? found.common.traits[0].name : names(found.messages).find((field) => /error|reason|cause|exception|fail/i.test(field)) ?? '';
      wrong = '';
    } catch (error) {
      if (mine !== turn) return;
      wrong = error.message;
    }
    view.draw();
  };
  const back = (sent) => {
    if (sent.to) returns.set(`${address}`, { ...sent, fate: { deleted: 0, dead: 0 } });
    look();
  };
  const follow = async () => {
    const sent = returns.get(`${address}`);
    if (!sent || document.hidden || sent.fate.deleted + sent.fate.dead === sent.ids.length) return;
    const dead = sent.fate.dead;
    try {
      sent.fate = await load(`fates?${new URLSearchParams({ account, name: sent.to, ids: sent.ids, since: sent.since })}`);
    } catch { /* the next look may tell */ }
    if (sent.fate.dead > dead) look();
    else view.draw();
  };
  const timer = setInterval(follow, pause);
  const choose = (messages, on) => {
    for (const m of messages) if (!m.locked) chosen[on ? 'add' : 'delete'](m.id);
    view.draw();
  };
  // all moves everything back. The messages keep their ids.
  const all = (queue) => redrive(view, queue, (to) => {
    const from = sample?.messages.find((m) => isQueue(m.source))?.source, ids = (sample?.messages ?? []).filter((m) => to || m.source === from).slice(0, TRACKED_MAX).map((m) => m.id);
    if (to || from) back({ to: to || from, others: !to && sample.messages.some((m) => m.source !== from), ids, at: queue.now, since: queue.now, redrive: { before: queue.task?.started } });
  });
  return {
    title: `Dead letters in ${name}`,
    resource: () => `queue?${address}`,
    leave: () => clearInterval(timer),
    draw(queue) {
      const up = html`<p class="up"><a href="/console/dead-letters">Dead letters</a></p>`;
      if (!queue) return html`${up}<h1>${name}</h1>`;
      const present = `${stageOf(queue)} ${total(queue) === 0}`; // the last messages that were sent back leave a moment later
      if (stage !== present) queueMicrotask(look);
      stage = present;
      const messages = sample?.messages ?? [], groups = grouped(messages, by);
      const selected = () => messages.filter((m) => chosen.has(m.id)).reverse(); // the oldest first
      return html`${up}<div class="head"><h1>${name}</h1><span class="buttons">
          ${total(queue) && !running(queue) && getsDeadLetters(queue) && mayRedrive(queue) ? html`<button class="main" @click=${() => all(queue)}>Redrive all…</button>` : ''}
          ${mayRemove(queue) ? html`<button disabled=${!chosen.size} @click=${() => sendBack(queue, selected(), back)}>Send back selected${chosen.size ? ` (${chosen.size})` : ''}…</button>` : ''}
          ${mayRemove(queue) ? html`<button disabled=${!chosen.size} @click=${() => remove(queue, selected(), look)}>Delete selected…</button>` : ''}
          <button @click=${look}>Refresh</button></span></div>
        <p>${many(total(queue), 'message')}${queue.sources.length ? `, from ${queue.sources.join(', ')}` : ''}. <span class="soft">Viewing messages does not count as a receive.</span></p>
        ${progress(queue)}<p class="wrong" role="alert">${wrong || (sample ? gaps(sample) : '')}</p>${outcome(queue, returns.get(`${address}`))}
        ${sample && messages.length > 1 ? common(queue, sample, (trait) => change(queue, trait, sample, back)) : ''}
        ${messages.length ? html`<section><h2>Messages</h2><p><label>Group by <select @change=${(event) => { by = event.target.value; view.draw(); }}>
            ${each(['', ...names(messages)], (f) => f, (f) => html`<option value=${f} .selected=${f === by}>${f ? called(f) : 'nothing'}</option>`)}</select></label>
            ${sample.more ? html` <span class="soft">Showing the latest ${count(messages.length)}.</span>` : ''}</p>
          ${each(groups, ([value]) => value, ([value, members]) => html`<div class="cause">
              <input type="checkbox" hidden=${!mayRemove(queue)} aria-label=${`Select all with ${value}`} .checked=${members.every((m) => chosen.has(m.id))} @change=${(event) => choose(members, event.target.checked)}>
            <details open=${groups.length < 4}><summary><b>${value}</b> <span class="soft">${many(members.length, 'message')}</span></summary>
            <ul class="list">${each(members.slice(0, 50), (m) => m.id, (m) => html`<li><input type="checkbox" hidden=${!mayRemove(queue)} aria-label="Select this message" disabled=${m.locked} .checked=${chosen.has(m.id)} @change=${(event) => choose([m], event.target.checked)}>
              <a class="body" href=${`/console/queues/${account}/${name}/${m.address}`}>${m.locked ? '(cannot be decrypted)' : m.body || '(empty)'}</a><span>${
                [m.receives ? `received ${count(m.receives)}×` : '', m.cause].filter(Boolean).join(', ')}</span></li>`)}</ul>
            ${members.length > 50 ? html`<p class="soft">and ${count(members.length - 50)} more</p>` : ''}</details></div>`)}</section>` : ''}`;
    },
  };
}

const called = (field) => field.replace(/^attribute:/, 'attribute ');
const told = (trait) => (trait.missing ? `no ${called(trait.name)}` : `${called(trait.name)}: ${trait.value || '(empty)'}`);

// valuesOf returns the values of a message by the names of its fields. A list may have several.
function valuesOf({ fields, cause }) {
  const values = new Map(cause ? [[CAUSE, cause]] : []);
  for (const { name, value } of fields) values.set(name, values.has(name) ? `${values.get(name)}, ${value}` : value);
  return values;
}

const namesMax = 200; // of what messages can be grouped by

// names lists the fields that more than one message has.
function names(messages) {
  const seen = new Map();
  for (const m of messages) for (const name of m.values.keys()) seen.set(name, (seen.get(name) ?? 0) + 1);
  return [...seen].filter(([, n]) => n > 1 || messages.length === 1).map(([name]) => name).sort().slice(0, namesMax);
}

function grouped(messages, field) {
  const groups = new Map();
  for (const m of messages) {
    const value = field ? m.values.get(field) ?? '(not set)' : 'All';
    if (!groups.has(value)) groups.set(value, []);
    groups.get(value).push(m);
  }
  return [...groups].sort((a, b) => b[1].length - a[1].length);
}

// common says what sets the messages apart from those that wait, or else what all of them share.
function common(queue, { common: { dead, waiting, apart, traits }, more }, replace) {
  const others = `${many(waiting, 'message')} waiting in ${queue.sources.join(', ')}`;
  const of = more ? `the latest ${count(dead)}` : count(dead);
  let intro = apart ? `They differ from the ${others}:` : waiting ? `They look like the ${others}, so the cause may be the consumer, or a service that it calls.` : 'There are no waiting messages to compare them with.';
  if (!apart) intro += traits.length ? ' They have this in common:' : ' They have no values in common.';
  return html`<section><h2>What they have in common</h2><p>${intro}</p>
    <ul class="list traits">${each(traits, told, (t) => html`<li><b>${told(t)}</b><span>${t.dead === dead ? `all ${of}` : `${count(t.dead)} of ${of}`}${waiting ? `; ${t.waiting ? count(t.waiting) : 'none'} of the waiting messages` : ''}</span>
      ${t.name === 'form of the body' || running(queue) || !mayRemove(queue) || (t.missing && /^(?!attribute:).*\./.test(t.name)) ? '' : html`<button @click=${() => replace(t)}>Change value…</button>`}</li>`)}</ul></section>`;
}

// outcome says what became of the messages that were sent back last.
function outcome({ account, task }, sent) {
  if (!sent) return '';
  if (sent.redrive) { // Only the task knows how many it has moved. Until it is complete, the tracked messages may not be among them.
    if (!task || task.started === sent.redrive.before || (task.status !== 'COMPLETED' && !sent.fate.dead)) return '';
    sent.redrive.started ??= task.started;
    if (task.started !== sent.redrive.started) return ''; // somebody has started another one
    sent.count = task.moved;
  }
  const { deleted, dead, deadAt } = sent.fate, one = sent.count === 1;
  const all = Math.min(sent.ids.length, sent.count); // a redrive leaves the tracked messages that are in flight
  const which = sent.count > all ? `the ${all} that this page tracks` : count(all);
  const so = !all ? '' : dead ? html`<b class="wrong">${one ? `It was dead-lettered again at ${moment(deadAt)}.` : `${count(dead)} of ${which} were dead-lettered again, the first at ${moment(deadAt)}.`}</b>`
    : deleted === all ? (one ? 'A consumer has processed it.' : `Consumers have processed ${sent.count > all ? which : 'them'}.`)
      : one ? 'No consumer has processed it yet.' : `${count(deleted)} of ${which} processed so far.`;
  return html`<p class="outcome" role="status">${one && sent.ids.length === 1 ? html`<a href=${`/console/queues/${account}/${sent.to}/${sent.ids[0]}`}>1 message</a>` : many(sent.count, 'message')} sent back to ${sent.to}${sent.others ? ' and others' : ''} at ${moment(sent.at)}${sent.change ? ` with ${sent.change}` : ''}. ${so}</p>`;
}

let latest = ''; // value that the user has given, for the others after a first one

// change gives the messages with a trait another value, and sends them back.
async function change(queue, trait, { common: { dead }, more }, done) {
  const origins = await originsOf(queue);
  openForm({
    title: trait.missing ? `Add ${called(trait.name)}` : `Change ${called(trait.name)}`, submit: 'Send back',
    stops: true,
    fields: () => html`<p>${count(trait.dead)} of ${more ? 'the latest ' : ''}${many(dead, 'message')} have ${told(trait)}.</p>
      <p><label>New value <input name="value" required autofocus .value=${latest} spellcheck="false" autocomplete="off"></label></p>
      ${targetField(origins)}${overtakeField(queue)}
      <fieldset><legend>How many</legend><label><input type="radio" name="most" value="one" checked> One, to see whether a consumer processes it</label>
        <label><input type="radio" name="most" value="all"> All${more ? ', also the older ones' : ''}</label></fieldset>`,
    async run({ value, to, most, overtake }, report) {
      latest = value;
      const where = { name: trait.name, value: trait.value, missing: trait.missing }, one = most === 'one';
      const way = wayBack(queue, to.trim(), overtake, { state: 'visible', change: { where, set: { name: trait.name, value } } });
      const sent = Object.assign(way.sent, { change: `${called(trait.name)}: ${value}` });
      const terms = { field: trait.name, value: trait.value, ...(trait.missing && { missing: 1 }), brief: 1, ...(one ? { most: 1, state: 'visible' } : { most: 1000 }) };
      const seen = { read: 0, locked: 0, incomplete: false };
      let stopped = false;
      const goOn = () => {
        stopped = !report(`${count(sent.count)} sent back; ${count(seen.read)} of about ${count(Math.max(total(queue), seen.read))} read`);
        return !stopped;
      };
      try {
        for await (const page of scan(queue, terms)) {
          Object.assign(seen, { read: seen.read + page.read, locked: seen.locked + page.locked, incomplete: seen.incomplete || page.incomplete });
          await way.move(page.messages, goOn);
          if (stopped || (one && (sent.count || way.refusals()))) break;
        }
      } catch (error) {
        throw new Error(`${many(sent.count, 'message')} sent back. ${error.message}`);
      } finally {
        done(sent);
      }
      const rest = stopped ? 'Stopped before the end of the queue.' : gaps(seen);
      if (sent.count || rest || way.refusals() || way.misses()) return summary(way, 'sent back', rest);
      return one ? 'No matching message is waiting.' : 'No matching messages are left.';
    },
  });
}
