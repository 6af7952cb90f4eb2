// One message: what became of it, and what is in it.
import { html, each } from './page/template.js';
import { count, due, lasting, many, moment, size } from './words.js';
import { load, act, deleteMessage } from './api.js';
import { copyOf, sendMessage } from './queuedialogs.js';
import { pairsOf } from './pairs.js';
import { openForm, say } from './dialog.js';
import { onDisks, sendBack } from './deadletters.js';
import { may, mayRemove } from './permissions.js';

const forms = ['JSON', 'Text', 'Hex'];
const told = /^Approximate|^SentTimestamp/; // attributes that the first sentence tells in words

export function messagePage(view, account, name, partition, seq) {
  const address = new URLSearchParams({ account, name, partition, seq });
  let form = '', queue = null, whole = null, last = null, asking = false, text = '', textOf = '', elsewhere = null, known = -1;
  // The message's life in other queues is asked for when something has happened in this one.
  const follow = async (message) => {
    known = message.life.length;
    elsewhere = await load(`life?${new URLSearchParams({ account, name, id: message.id })}`).then((found) => found.life, () => null);
    view.draw();
  };
  // The body never changes, so it is asked for once, and again only after trouble.
  const complete = async () => {
    asking = true;
    try {
      [whole, queue] = await Promise.all([load(`message?${address}`), load(`queue?${address}`)]);
      view.draw();
    } catch { /* the page's own resource tells what is wrong, and the next answer to it leads here again */ }
    asking = false;
  };
  const show = (as) => { // which takes a while for a large body
    if (textOf !== as) [text, textOf] = [display(whole.body, as), as];
    return text;
  };
  return {
    title: `A message in ${name}`,
    resource: () => `message?${address}&brief=1&id=${last?.id ?? ''}`,
    draw(message) {
      const up = html`<p class="up"><a href=${`/console/queues/${account}/${name}`}>${name}</a></p>`;
      if (!message) return html`${up}<h1>Message</h1>`;
      const gone = message.gone;
      if (!gone && !last) queueMicrotask(view.look); // with the id, the resource also tells how the message leaves
      if (!gone) last = message;
      else if (!last) return html`${up}<h1>Message</h1><p>The message is no longer at this position. It was deleted, moved to the dead-letter queue, expired, or was relocated within a long backlog.</p>`;
      else message = { ...last, life: message.life.length ? message.life : last.life };
      if (!whole && !asking) complete();
      if (message.life.length !== known) follow(message);
      const ready = whole && queue && !whole.gone;
      if (ready && !form) form = isJSON(whole.body) ? 'JSON' : 'Text';
      const title = message.schedule ? `Schedule ${message.schedule.split(';')[0]}` : 'Message';
      return html`${up}<div class="head"><h1>${title}</h1>${ready ? buttons(queue, message, whole, gone) : ''}</div>
        <p>ID <code>${message.id}</code></p>
        <p>${gone ? left(message) : state(message)}${message.locked ? ' This frontend does not have the key to decrypt it.' : ''}</p>
        ${ready ? html`<section><div class="head"><h2>Body</h2><span class="soft">${size(message.size)}</span><span class="choice" role="group" aria-label="Body format">${each(forms, (f) => f, (f) => html`<button aria-pressed=${String(f === form)} @click=${() => { form = f; view.draw(); }}>${f}</button>`)}</span></div>
          <pre class="content" tabindex="0">${show(form)}</pre></section>` : ''}
        <div class="columns">${life(account, name, elsewhere?.length >= message.life.length ? elsewhere : message.life)}${ready ? attributes(whole) : ''}</div>`;
    },
  };
}

// buttons offers what the user can do with a message. whole has its content.
function buttons(queue, message, whole, gone) {
  const removable = mayRemove(queue) && !gone && message.handle;
  return html`<span class="buttons">
    ${queue.sources.length && removable ? html`<button disabled=${message.locked} @click=${() => sendBack(queue, [whole], () => {})}>Edit and send back…</button>`
      : may(queue, 'SendMessage') ? html`<button disabled=${message.locked} @click=${() => sendMessage(queue, whole)}>Edit and resend…</button>` : ''}
    <button disabled=${message.locked} @click=${() => copy(command(queue, whole))}>Copy as aws command</button>
    ${removable && canDeadLetter(queue) && message.receives ? html`<button @click=${() => deadLetter(queue, message)}>Move to dead-letter queue…</button>` : ''}
    ${removable ? html`<button @click=${() => remove(queue, message)}>${message.schedule ? 'Delete the schedule…' : 'Delete…'}</button>` : ''}</span>`;
}

function attributes({ attributes: own, system }) {
  const rows = [...pairsOf(own).map(({ name, type, value }) => [name, value, type]), ...Object.entries(system).filter(([name]) => !told.test(name)).map(([name, value]) => [name, value, 'system attribute'])];
  return html`<section><h2>Attributes</h2>${rows.length ? html`<dl class="pairs">${each(rows, ([name]) => name, ([name, value, type]) => html`<div><dt>${name}<small>${type}</small></dt><dd>${value}</dd></div>`)}</dl>` : html`<p class="soft">None.</p>`}</section>`;
}

// left says what became of a message while the user reads it.
function left({ life: events, handle }) {
  if (!handle) return 'The message has just left the on-disk backlog. This is its last known state.';
  const end = events?.at(-1);
  return end ? `The message has just left the queue. This is its last known state. ${moment(end.at)}: ${end.text}.` : 'The message has just left the queue. This is its last known state.';
}

function state({ state: is, visibleAt, receives, sent, now, schedule, handle }) {
  const before = `Sent ${lasting(now - sent)} ago, ${receives ? `received ${many(receives, 'time')}` : 'not received yet'}. `;
  if (is === 'inFlight') return `${before}A consumer is processing it. Unless it is deleted, it becomes visible again in ${lasting(visibleAt - now)}.`;
  if (is === 'moving') return `${before}It is being moved to another queue.`;
  if (schedule) return `This schedule (${schedule}) sends the message below. Next: ${due(visibleAt, now)}.`;
  if (is === 'delayed') return `${before}It is due ${due(visibleAt, now)}.`;
  return `${before}It is waiting to be received.${handle ? '' : ` ${onDisks}`}`;
}

function place(account, at) {
  return at ? html` is in ${at.split('/')[0]}.
    <a href=${`/console/queues/${account}/${at}`}>Read or delete it</a>` : '';
}

// lifePage tells the life of a message of which only the id is known. It may be gone, or in another queue.
export function lifePage(view, account, name, id) {
  return {
    title: `History of a message in ${name}`,
    resource: () => `life?${new URLSearchParams({ account, name, id })}`,
    draw(found) {
      return html`<p class="up"><a href=${`/console/queues/${account}/${name}`}>${name}</a></p><h1>Message</h1><p><code>${id}</code>${place(account, found?.at)}</p>
        ${found && !found.life.length ? html`<p>The hosts have no record of this message in ${name}. They keep the latest 100,000 events of each slot.</p>` : ''}${life(account, name, found?.life)}`;
    },
  };
}

// life shows what happened to a message, with the queue if that is another one than the page is about.
function life(account, name, events) {
  if (!events?.length) return '';
  return html`<section><h2>History</h2><ol class="life">${each(events, (e) => e.number, (e) => html`<li class=${e.kind}><time>${moment(e.at)}</time>
    ${e.queue && e.queue !== name ? html`<a href=${`/console/queues/${account}/${e.queue}`}>${e.queue}</a>: ` : ''}${e.text}${e.request ? html` <code>${e.request}</code>` : ''}</li>`)}</ol></section>`;
}

function isJSON(body) {
  try {
    JSON.parse(body);
    return true;
  } catch {
    return false;
  }
}

// indented puts each part of a JSON text on a line of its own. It only moves what is there: numbers keep all their digits.
export function indented(json) {
  let text = '', depth = 0, before = '';
  const line = () => `\n${'  '.repeat(Math.min(depth, 40))}`;
  for (const [part] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    if ('}]'.includes(part)) {
      depth--;
      text += '{['.includes(before) ? part : line() + part;
    } else text += (before && '{[,'.includes(before) ? line() : '') + (part === ':' ? ': ' : part);
    if ('{['.includes(part)) depth++;
    before = part;
    if (text.length > 4 * json.length + 65536) return json; // thousands of brackets, which are unreadable
  }
  return text;
}

function display(body, form) {
  if (form === 'JSON') return isJSON(body) ? indented(body) : `This is not JSON. As text:\n\n${body}`;
  if (form === 'Text') return body;
  const all = new TextEncoder().encode(body), bytes = all.slice(0, 65536), lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = [...bytes.slice(at, at + 16)];
    lines.push(`${at.toString(16).padStart(6, '0')}  ${row.map((b) => b.toString(16).padStart(2, '0')).join(' ').padEnd(47)}  ${row.map((b) => (b > 31 && b < 127 ? String.fromCharCode(b) : '.')).join('')}`);
  }
  if (bytes.length < all.length) lines.push(`and ${count(all.length - bytes.length)} more bytes`);
  return lines.join('\n');
}

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

// command is what sends the same message again from a shell. The message is in one JSON text, because the AWS command line takes a
// body such as file:///etc/passwd for the name of a file, and would send that.
const command = (queue, message) => `aws --endpoint-url ${quoted(new URL(queue.url).origin)} sqs send-message --cli-input-json ${quoted(JSON.stringify(copyOf(queue, message)))}`;

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    say('Copied.');
  } catch {
    openForm({ title: 'Copy this', submit: 'Close', wide: true, fields: () => html`<p><textarea rows="6" readonly autofocus .value=${text}></textarea></p>`, run: async () => {} });
  }
}

const canDeadLetter = (queue) => queue.attributes.RedrivePolicy
  && queue.attributes.ChasquiReplication !== 'leaderless';

function deadLetter(queue, message) {
  openForm({
    title: 'Move this message to the dead-letter queue?', submit: 'Move it',
    fields: () => html`<p>Consumers of this queue will not receive it again, unless you send it back.</p>`,
    async run() {
      await act('DeadLetterMessage', { QueueUrl: queue.url, ReceiptHandle: message.handle }, queue);
      return 'Moved.';
    },
  });
}

function removeSchedule(queue, { schedule, handle }) {
  const [name, cron, zone] = schedule.split('; ');
  return openForm({
    title: `Delete the schedule ${name}?`, submit: 'Delete the schedule', danger: true,
    fields: () => html`<p>This cancels <b>all its future messages</b> (<code>${cron}</code>, ${zone}), and cannot be
      undone. Messages that it has already sent stay in the queue.</p>`,
    async run() {
      await act('DeleteMessage', { QueueUrl: queue.url, ReceiptHandle: handle }, queue);
      return `The schedule ${name} was deleted.`;
    },
  });
}

function remove(queue, message) {
  if (message.schedule) return removeSchedule(queue, message);
  return openForm({
    title: 'Delete this message?', submit: 'Delete it', danger: true,
    fields: () => html`<p>This cannot be undone.${
      message.state === 'inFlight' ? ' A consumer is processing the message, and will not be notified.' : ''}</p>`,
    async run() {
      await deleteMessage(queue, message);
      return 'Deleted.';
    },
  });
}
