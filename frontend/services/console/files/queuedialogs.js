// What one can do with a queue, as dialogs.
import { html, each } from './page/template.js';
import { act, ifUnchanged, load, onConflict } from './api.js';
import { bytesIn, lasting, many, moment, secondsIn, span } from './words.js';
import { confirmed, openForm, say } from './dialog.js';
import { pairsEditor, pairsOf, attributesOf } from './pairs.js';
import { edited } from './edited.js';
import { afterDelete, keptFor } from './scan.js';

export const field = (name, label, more = {}) => html`<p><label>${label} <input name=${name} type=${more.type ?? 'text'} .value=${more.value ?? ''} min=${more.min} max=${more.max}
  required=${more.required} autofocus=${more.autofocus} placeholder=${more.placeholder} spellcheck="false" autocomplete="off"></label>${more.hint ? html`<small>${more.hint}</small>` : ''}</p>`;

export function createQueue(view) {
  const account = view.account || view.me.account;
  openForm({
    title: 'Create a queue', submit: 'Create',
    fields: () => html`${view.me.accounts.length > 1 ? html`<p>In account <b>${account}</b>.</p>` : ''}
      ${field('name', 'Name', { required: true, autofocus: true, hint: 'Letters, digits, hyphens and underscores.' })}
      <fieldset><legend>Order</legend>
        <label><input type="radio" name="order" value="" checked> Standard: many concurrent consumers, best-effort ordering</label>
        <label><input type="radio" name="order" value="fifo"> FIFO: strict order within each message group, no duplicates</label></fieldset>
      ${field('dead', 'Dead-letter queue', { hint: 'Optional. Messages that exceed the maximum receives are moved to this queue. It is created if it does not exist.' })}
      ${field('receives', 'Maximum receives', { type: 'number', min: 1, max: 1000, value: 5 })}`,
    async run({ name, order, dead, receives }) {
      const given = name.trim(), full = order && !given.endsWith('.fifo') ? `${given}.fifo` : given;
      await withDeadLetterQueue(view, account, order, dead, receives, (RedrivePolicy) => act('CreateQueue',
        { QueueName: full, Attributes: { ...(order && { FifoQueue: 'true' }), ...(RedrivePolicy && { RedrivePolicy }) } }, { account }));
      return () => view.go(`/console/queues/${account}/${full}`);
    },
  });
}

// withDeadLetterQueue calls request with a redrive policy, which is '' without a name. It creates a missing dead-letter queue only after
// it has tried the request. The server reports all other mistakes before the missing queue, so these leave nothing behind.
async function withDeadLetterQueue(view, account, fifo, dead, receives, request) {
  const given = dead.trim(), name = fifo && !given.endsWith('.fifo') ? `${given}.fifo` : given;
  const policy = given && JSON.stringify({ deadLetterTargetArn: arnOf(view, account, name), maxReceiveCount: String(receives || 5) });
  const unless = (isExpected) => (error) => {
    if (!isExpected(error)) throw error;
  };
  const exists = !given || await load(`queue?${new URLSearchParams({ account, name })}`).catch(unless((error) => error.code === 'QueueDoesNotExist'));
  if (!exists) {
    await request(policy).catch(unless((error) => error.message.includes('Dead letter target does not exist')));
    await createDeadLetterQueue(account, name, fifo);
  }
  await request(policy);
}

// createDeadLetterQueue creates a queue with the longest retention, because the time that a message has spent in its source counts too.
export const createDeadLetterQueue = (account, QueueName, fifo) => act('CreateQueue',
  { QueueName, Attributes: { MessageRetentionPeriod: secondsIn('14d'), ...(fifo && { FifoQueue: 'true' }) } },
  { account, headers: { 'Chasqui-Implicit-Retention': 'true' } });

const arnOf = (view, account, name) => `arn:aws:sqs:${view.me.region}:${account}:${name}`;

// dedups reports whether a queue drops messages with an id that it has seen.
const dedups = (queue) => queue.fifo || queue.attributes.ChasquiDelivery === 'exactlyOnce';
export const newID = () => [...crypto.getRandomValues(new Uint8Array(12))].map((b) => b.toString(16).padStart(2, '0')).join('');

// copyOf is a request that sends a message like another one. dedup is an id that the queue has not seen, or it would drop the copy.
export const copyOf = (queue, { body, group, attributes }, dedup = newID()) => ({
  QueueUrl: queue.url, MessageBody: body, ...(group && { MessageGroupId: group }), ...(dedups(queue) && { MessageDeduplicationId: dedup }),
  ...(Object.keys(attributes).length && { MessageAttributes: attributes }),
});

// The latest messages that were sent from here, by the URLs of their queues. They are offered again.
const sent = new Map(), sentMax = 10;

// sendMessage sends a new message, or one like the given message after a change.
export function sendMessage(queue, given = null) {
  const first = given ?? sent.get(queue.url) ?? { body: '', group: '', attributes: {} };
  const attributes = pairsEditor('attribute', pairsOf(first.attributes), true), id = newID(); // which is the same if it is tried again
  return openForm({
    title: given ? 'Resend as a new message' : `Send to ${queue.name}`, submit: 'Send', wide: true,
    fields: (draw) => html`<p><label>Message <textarea name="body" rows="9" required autofocus spellcheck="false" .value=${first.body}></textarea></label></p>
      <div class="fields">
        ${field('group', queue.fifo ? 'Message group' : 'Message group (a tenant; optional)', { value: first.group || (queue.fifo ? 'default' : ''), required: queue.fifo })}
        ${dedups(queue) ? field('dedup', 'Deduplication ID', { value: id, required: true }) : ''}
        ${queue.fifo ? '' : field('delay', 'Delay', { value: '0s' })}</div>
      ${attributes.draw(draw)}`,
    async run({ body, group, dedup, delay }) {
      const message = { body: edited(first.body, body), group, attributes: attributesOf(attributes.pairs()) };
      const seconds = Number(secondsIn(delay || '0'));
      await act('SendMessage', { ...copyOf(queue, message, dedup), ...(seconds > 0 && { DelaySeconds: seconds }) }, queue);
      sent.delete(queue.url);
      sent.set(queue.url, message);
      if (sent.size > sentMax) sent.delete(sent.keys().next().value);
      return 'Sent. A majority of the replicas have it on disk.';
    },
  });
}

const total = (queue) => queue.visible + queue.inFlight + queue.delayed;

export const isLog = (attributes) => attributes.ChasquiRetention === 'log';

export function purgeQueue(queue) {
  const logged = queue.attributes.ChasquiLog || isLog(queue.attributes);
  const permanently = logged || keptFor(queue) ? '' : ' permanently';
  return openForm({
    title: `Purge ${queue.name}?`, submit: `Remove ${many(total(queue), 'message')}${permanently}`, danger: true,
    fields: () => html`<p><b>${many(total(queue), 'message')}</b> will be removed, including those in flight.
      ${logged ? 'The log keeps them, and its consumer groups can replay them.' : html`<b>${afterDelete(queue)}</b>`}</p>${confirmed(queue.name)}`,
    ready: ({ confirm }) => confirm === queue.name,
    async run({ confirm }) {
      await act('PurgeQueue', { QueueUrl: queue.url }, { ...queue, confirm });
      return `${queue.name} is empty.`;
    },
  });
}

export const isPaused = (queue) => queue.attributes.ChasquiPaused === 'true';

// pauseQueue pauses a queue, or ends that.
export function pauseQueue(queue) {
  const paused = isPaused(queue);
  const left = queue.oldest ? queue.oldest + 1000 * queue.attributes.MessageRetentionPeriod - queue.now : 0;
  return openForm({
    title: `${paused ? 'Resume' : 'Pause'} ${queue.name}?`, submit: paused ? 'Resume' : 'Pause',
    fields: () => (paused ? html`<p>Consumers will receive messages again.</p>` : html`<p>Consumers get no messages until the queue is resumed. Producers can still send.
      ${left > 0 ? `Messages still expire, the first one in ${lasting(left)} at the latest.` : ''}</p>`),
    async run() {
      await act('SetQueueAttributes', { QueueUrl: queue.url, Attributes: { ChasquiPaused: String(!paused) } }, queue);
      return `${queue.name} is ${paused ? 'resumed' : 'paused'}.`;
    },
  });
}

export function deleteQueue(view, queue) {
  openForm({
    title: `Delete ${queue.name}?`, submit: 'Delete the queue', danger: true,
    fields: () => html`<p>This deletes the queue and its <b>${many(total(queue), 'message')}</b>. Applications that use it will fail.</p>
      <p>Unless this installation makes deletions final, you can restore it from the Queues page for a limited time.</p>${confirmed(queue.name)}`,
    ready: ({ confirm }) => confirm === queue.name,
    async run({ confirm }) {
      await act('DeleteQueue', { QueueUrl: queue.url }, { ...queue, confirm });
      const { deleted } = await load(`queues?${new URLSearchParams({ account: queue.account, filter: queue.name, most: 1 })}`).catch(() => ({ deleted: [] })); // it is deleted in any case
      const until = Math.max(0, ...deleted.filter((d) => d.name === queue.name).map((d) => d.until));
      return () => {
        view.go('/console/queues');
        say(`${queue.name} was deleted.${until ? ` It can be restored until ${moment(until)}.` : ''}`);
      };
    },
  });
}

// Times that the form offers: name, words.
const settings = [
  ['VisibilityTimeout', 'Visibility timeout'], ['MessageRetentionPeriod', 'Message retention period'],
  ['ChasquiRetryDelay', 'Minimum retry delay'], ['DelaySeconds', 'Delivery delay'], ['ReceiveMessageWaitTimeSeconds', 'Receive wait time (long polling)'],
];
const largest = 'MaximumMessageSize';

export function editQueue(view, queue) {
  const policy = queue.attributes.RedrivePolicy ? JSON.parse(queue.attributes.RedrivePolicy) : {};
  const before = policy.deadLetterTargetArn?.split(':').pop() ?? '';
  openForm({
    title: `Settings of ${queue.name}`, submit: 'Save',
    fields: () => html`<p class="soft">Enter durations such as 30s, 5m, 12h or 4d.</p>${each(settings, ([name]) => name, ([name, words]) => field(name, words, { value: span(queue.attributes[name]), required: true, hint: queue.limits && `At most ${span(queue.limits[name])}.` }))}
      ${field(largest, 'Maximum message size', { hint: 'From 1KiB to 1MiB. A number without a unit means bytes.', value: queue.attributes[largest], required: true })}
      ${queue.attributes.ChasquiReplication === 'leaderless' ? '' : field('keep', 'Keep deleted messages for', {
    value: span(keptFor(queue)), required: true, hint: 'You can replay them meanwhile. With 0s, a delete erases.' })}
      ${field('dead', 'Dead-letter queue', { value: before, hint: 'Leave it empty for none. It is created if it does not exist.' })}
      ${field('receives', 'Maximum receives', { type: 'number', min: 1, max: 1000, value: policy.maxReceiveCount ?? 5 })}`,
    async run(values) {
      const dead = values.dead.trim(), Attributes = Object.fromEntries([...settings.map(([name]) => [name, secondsIn(values[name])]), [largest, bytesIn(values[largest])]].filter(([name, value]) => value !== queue.attributes[name]));
      const keep = Number(secondsIn(values.keep ?? '0'));
      if (keep !== keptFor(queue)) Attributes.ChasquiKeepDeleted = String(keep);
      const relinks = dead !== before || (dead && Number(values.receives) !== Number(policy.maxReceiveCount));
      if (!relinks && !Object.keys(Attributes).length) return 'Nothing was changed.';
      await withDeadLetterQueue(view, queue.account, queue.fifo, relinks ? dead : '', values.receives, (RedrivePolicy) => act('SetQueueAttributes',
        { QueueUrl: queue.url, Attributes: { ...Attributes, ...(relinks && { RedrivePolicy }) } }, relinks ? ifUnchanged(queue, 'RedrivePolicy') : queue))
        .catch(onConflict('the redrive policy'));
      return `Saved. All hosts have the new settings.${await retentionNote(queue, dead, secondsIn(values.MessageRetentionPeriod))}`;
    },
  });
}

// retentionNote warns of a dead-letter queue that keeps messages for less time than its source, as far as the user may see it.
async function retentionNote({ account, fifo }, name, seconds) {
  const dead = name && !fifo && await load(`queue?${new URLSearchParams({ account, name })}`).catch(() => null);
  const kept = dead ? Number(dead.attributes.MessageRetentionPeriod) : Infinity;
  return kept < seconds ? ` But ${name} keeps messages only for ${span(kept)} from their first send: older dead letters are lost.` : '';
}

export function editTags(queue) {
  const tags = pairsEditor('tag', Object.entries(queue.tags).map(([name, value]) => ({ name, value })));
  openForm({
    title: `Tags of ${queue.name}`, submit: 'Save', fields: (draw) => tags.draw(draw),
    async run() {
      const typed = new Map(tags.pairs().map(({ name, value }) => [name, value])), TagKeys = Object.keys(queue.tags).filter((key) => !typed.has(key));
      const Tags = Object.fromEntries([...typed].filter(([name, value]) => value !== queue.tags[name])); // the other tags may have newer values
      if (Object.keys(Tags).length) await act('TagQueue', { QueueUrl: queue.url, Tags }, queue);
      if (TagKeys.length) {
        await act('UntagQueue', { QueueUrl: queue.url, TagKeys }, queue).catch((error) => {
          throw Object.keys(Tags).length && !error.toType ? new Error(`The new tags were saved, but none was removed: ${error.message}`) : error;
        });
      }
      return 'Saved.';
    },
  });
}

// originsOf returns whose messages a dead-letter queue may have: names of queues, and words about subscriptions.
export async function originsOf({ account, name, sources = [] }) {
  try {
    const { attributes } = await load(`queue?${new URLSearchParams({ account, name, origins: 1 })}`);
    return attributes.ChasquiDeadLetterOrigins ? JSON.parse(attributes.ChasquiDeadLetterOrigins) : sources;
  } catch {
    return [...sources, 'perhaps others'];
  }
}

// pauseNote names the paused queues that a redrive fills, as far as the user may see them. to is its target, or ''.
async function pauseNote({ account, name }, to) {
  const look = (query) => load(`queue?${new URLSearchParams({ account, ...query })}`).catch(() => ({ attributes: {} }));
  const listed = !to && (await look({ name, origins: 1 })).attributes.ChasquiRedriveTargets, notes = [];
  for (const target of to ? [to] : JSON.parse(listed || '[]')) {
    if (isPaused(await look({ name: target }))) notes.push(`${target} is paused: messages wait until you resume it.`);
  }
  return notes.join(' ');
}

// redrive sends all messages of a dead-letter queue back. started gets the name of the queue that they go to, or "".
export async function redrive(view, queue, started = () => {}) {
  const [origins, paused] = await Promise.all([originsOf(queue), pauseNote(queue, '')]);
  openForm({
    title: `Redrive the messages in ${queue.name}?`, submit: 'Start', wide: true,
    fields: () => html`<p>${many(total(queue) - queue.inFlight, 'message')} will be moved${queue.inFlight ? `, and ${queue.inFlight} in flight will stay` : ''}.
      Each returns to its source${origins.length ? ` (${origins.join(', ')})` : ''}, unless you name another queue.</p>
      ${paused ? html`<p class="trouble">${paused}</p>` : ''}
      ${field('to', 'Destination queue', { hint: origins.length > 1 ? `Optional. It gets the messages from all sources: ${origins.join(', ')}.` : 'Optional.' })}
      ${field('rate', 'Maximum messages per second', { type: 'number', min: 1, max: 500, hint: 'Leave empty for no limit. You can cancel the redrive at any time.' })}`,
    async run({ to, rate }) {
      await act('StartMessageMoveTask', {
        SourceArn: arnOf(view, queue.account, queue.name), ...(to.trim() && { DestinationArn: arnOf(view, queue.account, to.trim()) }), ...(rate && { MaxNumberOfMessagesPerSecond: Number(rate) }),
      }, queue);
      started(to.trim());
      return `The redrive has started. ${to.trim() ? await pauseNote(queue, to.trim()) : paused}`.trim();
    },
  });
}

export async function cancelRedrive({ account, task }) {
  try {
    const { ApproximateNumberOfMessagesMoved: moved } = await act('CancelMessageMoveTask', { TaskHandle: task.handle }, { account });
    say(`Cancelled. ${many(moved, 'message')} had been moved.`);
  } catch (error) {
    say(error.message);
  }
}
