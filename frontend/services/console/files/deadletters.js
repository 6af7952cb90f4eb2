// Messages that no consumer could process: where they are, and the way back.
import { html, each } from './page/template.js';
import { count, lasting, many, rate } from './words.js';
import { load, act, deleteMessage } from './api.js';
import { redrive, cancelRedrive, copyOf, field, isLog, originsOf } from './queuedialogs.js';
import { edited } from './edited.js';
import { openForm } from './dialog.js';
import { ofAccount } from './activity.js';
import { may, mayRedrive } from './permissions.js';

export const total = (queue) => queue.visible + queue.inFlight + queue.delayed;

export function deadLettersPage(view) {
  return {
    title: 'Dead letters',
    resource: () => `deadletters?${new URLSearchParams({ account: view.account })}`,
    draw(data) {
      return html`<h1>Dead letters</h1>${ofAccount(view)}
        ${data?.partly ? html`<p class="soft">There are too many queues or subscriptions to search them all.</p>` : ''}
        ${!data || (data.partly && !data.rows.length) ? '' : !data.rows.length ? html`<p>No queue has a dead-letter queue. A dead-letter queue collects messages that are received repeatedly but never deleted, so that they are not redelivered forever.
          You can configure one in a queue's settings.</p>` : html`<ul class="cards">${each(data.rows, (q) => `${q.account}/${q.name}`, (q) => html`<li>
          <div class="head"><h2><a href=${`/console/dead-letters/${q.account}/${q.name}`}>${q.name}</a></h2>
            <span class="buttons">${total(q) && !running(q) && mayRedrive(q) ? html`<button @click=${() => redrive(view, q)}>Redrive…</button>` : ''}</span></div>
          <p>${total(q) ? html`<b>${many(total(q), 'message')}</b>, the oldest ${lasting(data.now - q.oldest)} old` : 'Empty'}<span class="soft">; from ${q.sources.join(', ')}</span></p>
          ${progress(q)}</li>`)}</ul>${data.all > data.rows.length ? html`<p class="soft">Showing the ${count(data.rows.length)} of ${count(data.all)} queues with the most messages.</p>` : ''}`}`;
    },
  };
}

export const running = (queue) => queue.task?.status === 'RUNNING';

// stageOf changes when a redrive begins, ends or has emptied the queue. A list of the queue's messages is then out of date.
export const stageOf = (queue) => (queue.task ? `${queue.task.started} ${queue.task.status} ${total(queue) === 0}` : '');

// progress shows the latest way back of a queue's messages.
export function progress(queue) {
  const t = queue.task;
  if (!t) return '';
  const all = Math.max(t.toMove, t.moved);
  if (t.status === 'RUNNING') {
    return html`<p class="task"><progress max=${all || 1} .value=${t.moved} aria-label="Redrive progress"></progress> ${count(t.moved)} of about ${count(all)} moved${t.rate ? `, ${rate(t.rate)}/s` : ''}
      ${may(queue, 'CancelMessageMoveTask') ? html`<button @click=${() => cancelRedrive(queue)}>Cancel</button>` : ''}</p>`;
  }
  return html`<p class="soft">${{ COMPLETED: 'The last redrive moved', CANCELLED: 'Redrive cancelled after', FAILED: 'Redrive failed after' }[t.status] ?? t.status} ${many(t.moved, 'message')}${t.failure ? `: ${t.failure}` : ''}.</p>`;
}

export const onDisks = 'A message deep in a long backlog is stored only on disk. It cannot be deleted or sent back individually until consumers get close to it.';

function requireHandle(message) {
  if (!message.handle) throw new Error(onDisks);
}

// moveBack sends a copy of a message to another queue, then deletes the message here, and returns the id of the copy. The copy has the same
// deduplication id if it is tried again.
async function moveBack(queue, target, message) {
  requireHandle(message);
  const { MessageId } = await act('SendMessage', copyOf(target, message, `back-${message.id}`), queue);
  await deleteMessage(queue, message, true);
  return MessageId;
}

export const isQueue = (origin) => /^[\w.-]+$/.test(origin);
const originOf = (message, origins) => message.source || (origins.length === 1 ? origins[0] : 'an unknown origin');

// targetField asks where messages of some origins shall go. value is the queue that it proposes.
export const targetField = (origins, value = '') => field('to', 'To', { value, hint: `Dead letters from ${origins.join(', ')}. Leave empty to return each message to its source queue.` });

// wayBack moves messages to the queue named to, or without a name each to its origin. A target that fails gets no more messages, and the
// others go on. A standard queue may refuse single messages. sent has the ids in the first target only, which a page can follow.
export function wayBack(queue, origins, to) {
  const targets = new Map(), closed = new Set(), failures = new Map(), sent = { to: '', others: false, count: 0, ids: [], since: 0 };
  const find = async (name) => {
    if (!to && !isQueue(name)) throw new Error('A copy can only be sent to a queue. Use "Redrive all" to return messages to subscribers.');
    const target = await load(`queue?${new URLSearchParams({ account: queue.account, name })}`);
    if (isLog(target.attributes) || target.attributes.ChasquiLog) throw new Error('A copy would reach all consumer groups of the log. Use "Redrive all" to return messages to this group only.');
    return target;
  };
  return {
    sent,
    // move reports whether the message has moved.
    async move(message) {
      const name = to || originOf(message, origins);
      if (closed.has(name)) return false;
      if (!targets.has(name)) targets.set(name, find(name));
      try {
        const target = await targets.get(name), id = await moveBack(queue, target, message);
        if (!sent.count++) Object.assign(sent, { to: name, at: target.now });
        if (sent.to === name) sent.ids.push(id);
        else sent.others = true;
        return true;
      } catch (error) {
        failures.set(name, error.message);
        if (queue.fifo || error.status !== 400 || /Denied/.test(error.code)) closed.add(name);
        return false;
      }
    },
    // trouble says why messages stay, or is ''.
    trouble: () => [...failures].map(([name, why]) => `Messages for ${name} were not sent back. ${why}`).join(' '),
  };
}

// sendBack sends copies of some messages to the queues that they came from, edited if there is only one, and then deletes them here.
// done gets what was sent.
export async function sendBack(queue, messages, done) {
  const one = messages.length === 1, origins = messages.every((m) => m.source) ? [] : await originsOf(queue);
  const whose = [...new Set(messages.map((m) => originOf(m, origins)))].sort();
  const back = new Set(); // of the messages, also if it is tried again
  openForm({
    title: `Send back ${many(messages.length, 'message')}`, submit: 'Send back', wide: one,
    fields: () => html`${targetField(whose, whose.length === 1 && isQueue(whose[0]) ? whose[0] : '')}
      ${one ? html`<p><label>Message <textarea name="body" rows="9" spellcheck="false" .value=${messages[0].body}></textarea></label></p>` : ''}
      <p class="soft">Each is sent as a new message, then deleted here. If this is interrupted, a message may end up in both queues.</p>`,
    async run({ to, body }, report) {
      const way = wayBack(queue, origins, to.trim());
      for (const m of messages) {
        if (!report(`${back.size} of ${messages.length}`)) break;
        if (!back.has(m) && await way.move(one ? { ...m, body: edited(m.body, body) } : m)) back.add(m);
      }
      done(way.sent);
      if (way.trouble()) throw new Error(`${back.size} of ${messages.length} sent back. ${way.trouble()}`);
      return back.size < messages.length ? `Stopped. ${back.size} of ${messages.length} sent back.` : `${many(back.size, 'message')} sent back.`;
    },
  });
}

// remove deletes some messages permanently.
export function remove(queue, messages, done) {
  let gone = 0, missed = 0; // of the messages, also if it is tried again
  openForm({
    title: `Delete ${many(messages.length, 'message')}?`, submit: `Delete ${messages.length === 1 ? 'it' : 'them'}`, danger: true,
    fields: () => html`<p>This cannot be undone.</p>`,
    async run(_, report) {
      try {
        while (gone + missed < messages.length && report(`${gone + missed} of ${messages.length}`)) {
          const message = messages[gone + missed];
          requireHandle(message);
          await deleteMessage(queue, message).then(() => gone++, (error) => {
            if (error.code !== 'ResourceNotFoundException') throw error;
            missed++;
          });
        }
      } catch (error) {
        throw new Error(`${gone} of ${messages.length} deleted. ${error.message}`);
      } finally {
        done();
      }
      return `${many(gone, 'message')} deleted.${missed ? ` ${many(missed, 'message')} could not be found, and may have moved.` : ''}`;
    },
  });
}
