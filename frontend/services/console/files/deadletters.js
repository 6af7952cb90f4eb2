// Messages that no consumer could process: where they are, and the way back.
import { html, each } from './page/template.js';
import { count, lasting, many, rate } from './words.js';
import { load, act } from './api.js';
import { afterDelete, taker, takeOne } from './scan.js';
import { redrive, cancelRedrive, copyOf, field, isLog, originsOf } from './queuedialogs.js';
import { edited } from './edited.js';
import { groupOrder, overtakeField, OVERTAKES } from './order.js';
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

export const isQueue = (origin) => /^[\w.-]+$/.test(origin);
const originOf = (message, origins) => message.source || (origins.length === 1 ? origins[0] : 'an unknown origin');

// targetField asks where messages of some origins shall go. value is the queue that it proposes.
export const targetField = (origins, value = '') => field('to', 'To', { value, hint: `Dead letters from ${origins.join(', ')}. Leave empty to return each message to its source queue.` });

// wayBack moves messages to the queue named to, or without a name each to its origin. more is added to the request of the take. sent says
// what has moved. It has the IDs in the first destination only, which a page can follow if that is a queue. overtake is the value of overtakeField.
export function wayBack(queue, to, overtake, more = {}) {
  const request = { action: 'move', to, ...more };
  const way = taker(queue, request), sent = { to: '', others: false, count: 0, ids: [], since: 0 };
  const keepsOrder = orderOf(queue, request, overtake);
  const note = (message, outcome) => {
    if (!sent.count++) Object.assign(sent, { to: outcome.to, at: Date.now() });
    if (outcome.to !== sent.to) sent.others = true;
    else if (outcome.queue && sent.ids.length < TRACKED_MAX) {
      sent.ids.push(outcome.id);
      sent.since = Math.max(sent.since, message.arrived + 1); // a message keeps its ID, and its history has its first failure too
    }
  };
  const move = async (messages, goOn) => {
    const inOrder = [];
    for (const m of messages) {
      if (await keepsOrder(m)) inOrder.push(m);
      else way.refuse(OVERTAKES);
    }
    await way.take(inOrder, goOn, note);
  };
  return { ...way, sent, move };
}

// orderOf is groupOrder for any queue.
const orderOf = (queue, request, overtake) => (queue.fifo && !overtake ? groupOrder(queue, request) : () => true);

// TRACKED_MAX is how many of the messages that were sent back a page follows.
export const TRACKED_MAX = 20;

// summary says what a taker has done. It throws that as an error if messages were refused, so that the dialog stays open.
export function summary(way, verb, ...more) {
  const text = [`${many(way.counts.done, 'message')} ${verb}.`, way.misses(), way.refusals(), ...more].filter(Boolean).join(' ');
  if (way.refusals()) throw new Error(text);
  return text;
}

// sendBack returns some messages, listed oldest first, to the queues that they came from. A single one can be edited. done gets what was sent.
export async function sendBack(queue, messages, done) {
  const origins = messages.every((m) => m.source) ? [] : await originsOf(queue);
  const whose = [...new Set(messages.map((m) => originOf(m, origins)))].sort();
  const whole = messages.length === 1 ? await loadMessage(queue, messages[0]).catch(() => null) : null; // the take reports any trouble
  const editable = whole && !whole.gone && !whole.locked, copy = { id: '' };
  let left = messages; // for another try
  openForm({
    title: `Send back ${many(messages.length, 'message')}`, submit: 'Send back', wide: editable,
    fields: () => html`${targetField(whose, whose.length === 1 && isQueue(whose[0]) ? whose[0] : '')}${overtakeField(queue)}
      ${editable ? html`<p><label>Message <textarea name="body" rows="9" spellcheck="false" .value=${whole.body}></textarea></label></p>
        <p class="soft">If you edit it, it is sent as a new message, then deleted here. If that is interrupted, it may end up in both queues.</p>` : ''}`,
    stops: true,
    async run({ to, body, overtake }, report) {
      if (editable && (copy.id || edited(whole.body, body) !== whole.body)) {
        if (!copy.id && !await orderOf(queue, { to: to.trim() }, overtake)(messages[0])) throw new Error(`Not done: ${OVERTAKES}.`);
        done(await sendEdited(queue, { ...whole, body: edited(whole.body, body) }, to.trim() || whose[0], copy));
        return '1 message sent back.';
      }
      const way = wayBack(queue, to.trim(), overtake), asked = left;
      try {
        await way.move(asked, () => report(`${way.sent.count} of ${asked.length}`));
      } catch (error) {
        throw new Error(`${many(way.sent.count, 'message')} sent back. ${error.message}`);
      } finally {
        left = asked.filter((m) => !way.taken.has(m));
        done(way.sent);
      }
      return summary(way, 'sent back');
    },
  });
}

const loadMessage = ({ account, name }, { address }) => load(`message?${new URLSearchParams({ account, name, address })}`);

// sendEdited sends an edited copy of a message to a queue, and then deletes the message. copy remembers the copy, so that another try only deletes.
async function sendEdited(queue, message, to, copy) {
  if (!copy.id) {
    if (!isQueue(to)) throw new Error('An edited message can only be sent to a queue. Name one, or send the message back unchanged.');
    const target = await load(`queue?${new URLSearchParams({ account: queue.account, name: to })}`);
    if (isLog(target.attributes) || target.attributes.ChasquiLog) throw new Error('An edited message would reach all consumer groups of the log. Name another queue, or send the message back unchanged.');
    if ((await loadMessage(queue, message)).gone) throw new Error('Not done. The message has left the queue.');
    const { MessageId: id } = await act('SendMessage', copyOf(target, message, `back-${message.id}`), queue);
    Object.assign(copy, { id, to });
  }
  await takeOne(queue, message, 'delete').catch((error) => {
    throw new Error(`The edited message was sent to ${copy.to}, but the original was not deleted. ${error.message}`);
  });
  return { to: copy.to, others: false, count: 1, ids: [copy.id], since: 0, at: Date.now() };
}

// remove deletes some messages.
export function remove(queue, messages, done) {
  let left = messages; // for another try
  openForm({
    title: `Delete ${many(messages.length, 'message')}?`, submit: `Delete ${messages.length === 1 ? 'it' : 'them'}`, danger: true,
    fields: () => html`<p>${afterDelete(queue)}</p>`,
    stops: true,
    async run(_, report) {
      const way = taker(queue, { action: 'delete' }), asked = left;
      try {
        await way.take(asked, () => report(`${way.counts.done} of ${asked.length}`));
      } catch (error) {
        throw new Error(`${many(way.counts.done, 'message')} deleted. ${error.message}`);
      } finally {
        left = asked.filter((m) => !way.taken.has(m));
        done();
      }
      return summary(way, 'deleted');
    },
  });
}
