// What one can do with a topic, as dialogs.
import { html } from './page/template.js';
import { act, ifUnchanged, isConflict, load, onConflict } from './api.js';
import { createDeadLetterQueue, field, newID } from './queuedialogs.js';
import { attributesOf, pairsEditor } from './pairs.js';
import { confirmed, openForm } from './dialog.js';

// ask carries out an action of SNS, which takes its parameters as a form.
const ask = (action, parameters, of) => act(action, new URLSearchParams(parameters).toString(), of);

// entries returns the parameters of a map.
const entries = (map) => Object.fromEntries(Object.entries(map).filter(([, value]) => value)
  .flatMap(([key, value], i) => [[`Attributes.entry.${i + 1}.key`, key], [`Attributes.entry.${i + 1}.value`, value]]));

export function createTopic(view) {
  const account = view.account || view.me.account;
  openForm({
    title: 'Create a topic', submit: 'Create',
    fields: () => html`${field('name', 'Name', { required: true, autofocus: true, hint: 'Letters, digits, hyphens and underscores.' })}
      <p><label><input type="checkbox" name="fifo"> FIFO: every queue gets the messages of a group in the same order, without duplicates</label></p>`,
    async run({ name, fifo }) {
      const given = name.trim(), full = fifo && !given.endsWith('.fifo') ? `${given}.fifo` : given;
      await ask('CreateTopic', { Name: full, ...(full.endsWith('.fifo') && entries({ FifoTopic: 'true' })) }, { account });
      return () => view.go(`/console/topics/${account}/${full}`);
    },
  });
}

export function subscribe(topic) {
  openForm({
    title: `Add a subscriber to ${topic.name}`, submit: 'Subscribe', wide: true,
    fields: () => html`${field('endpoint', 'Queue, or the URL of an HTTP server', { required: true, autofocus: true, hint: 'The queue policy is updated to allow the topic to send. An HTTP server must confirm with the link that it receives.' })}
      <p><label><input type="checkbox" name="raw"> Raw message delivery: no SNS JSON envelope</label></p>
      ${field('filter', 'Filter policy', { placeholder: '{"country":["DE","FR"]}', hint: 'Optional. Only messages that match it are delivered.' })}
      <p><label><input type="checkbox" name="body"> Apply the filter to the message body instead of its attributes</label></p>
      ${field('dead', 'Dead-letter queue', { hint: 'Optional. Gets the messages that cannot be delivered. The queue must exist.' })}`,
    async run({ endpoint, raw, filter, body, dead }) {
      const protocol = /^(https?):\/\//i.exec(endpoint.trim())?.[1].toLowerCase() ?? 'sqs';
      const subscriber = protocol === 'sqs' ? endpoint.trim() : '';
      const Endpoint = subscriber ? await arnOf(topic, subscriber) : endpoint.trim(), deadLetterTargetArn = dead.trim() && await arnOf(topic, dead.trim());
      const request = (ChasquiDryRun) => ask('Subscribe', {
        TopicArn: topic.arn, Protocol: protocol, Endpoint,
        ...entries({
          RawMessageDelivery: raw && 'true', FilterPolicyScope: filter.trim() && body && 'MessageBody', FilterPolicy: filter.trim(),
          RedrivePolicy: deadLetterTargetArn && JSON.stringify({ deadLetterTargetArn }), ChasquiDryRun,
        }),
      }, topic);
      await request('true');
      await withGrants(topic, [subscriber, dead.trim()].filter(Boolean), () => request(''));
      return protocol === 'sqs' ? 'Subscribed.' : 'The subscription is pending until the server confirms it.';
    },
  });
}

// addDeadLetters gives a subscription a dead-letter queue, which may be new.
export function addDeadLetters(topic, { arn }, subscriber) {
  const end = topic.name.endsWith('.fifo') ? '.fifo' : '';
  openForm({
    title: `Add a dead-letter queue for ${subscriber}`, submit: 'Add the queue',
    fields: () => field('name', 'Queue', { required: true, autofocus: true, value: `${topic.name.slice(0, topic.name.length - end.length).slice(0, 60)}-undelivered${end}`, hint: 'It is created if it does not exist. Messages that were already lost are not recovered.' }),
    async run({ name }) {
      const queue = name.trim(), RedrivePolicy = JSON.stringify({ deadLetterTargetArn: topic.arn.replace(':sns:', ':sqs:').replace(/[^:]*$/, () => queue) });
      const set = (AttributeName, AttributeValue) => ask('SetSubscriptionAttributes', { SubscriptionArn: arn, AttributeName, AttributeValue },
        ifUnchanged(topic, 'RedrivePolicy')).catch(onConflict('the dead-letter queue'));
      await set('ChasquiAttributes', JSON.stringify({ RedrivePolicy, ChasquiDryRun: 'true' }));
      await loadQueue(topic, queue).catch((error) => {
        if (error.status !== 400 && error.status !== 404) throw error;
        return createDeadLetterQueue(topic.account, queue, end);
      });
      await withGrants(topic, [queue], () => set('RedrivePolicy', RedrivePolicy));
      return `${queue} gets the messages that ${subscriber} rejects.`;
    },
  });
}

const conflictsMax = 10;

const loadQueue = (topic, name) => load(`queue?${new URLSearchParams({ account: topic.account, name })}`);
const arnOf = async (topic, name) => (await loadQueue(topic, name)).attributes.QueueArn;

// setPolicy adds a statement, or takes it back before any subscription needs it. That needs no confirmation.
function setPolicy(queue, Policy) {
  const { account, headers } = ifUnchanged(queue, 'Policy');
  return act('SetQueueAttributes', { QueueUrl: queue.url, Attributes: { Policy } }, { account, headers: { ...headers, 'Chasqui-Accept': queue.name } });
}

// withGrants lets a topic send to some queues, and then calls request. If the server rejects a step, the policies are set back.
async function withGrants(topic, names, request) {
  const undos = [];
  try {
    for (const name of names) undos.unshift(await letSend(topic, name));
    await request();
  } catch (error) {
    const isRejection = error.status === undefined || (error.status >= 400 && error.status < 500);
    for (const undo of isRejection ? undos : []) {
      await undo?.().catch((failure) => { error.message += ` A queue policy still lets the topic send: ${failure.message}`; });
    }
    throw error;
  }
  // Before the subscription was there, a concurrent "chasqui queue apply" may have removed the statements as leftovers.
  for (const name of names) await letSend(topic, name);
}

// letSend adds a statement to the policy of a queue that lets a topic send, unless an Allow names the topic. It returns a function that
// removes the statement again, or null.
async function letSend(topic, name, attempt = 1) {
  const queue = await loadQueue(topic, name), { Policy: before = '', QueueArn } = queue.attributes;
  const policy = before ? JSON.parse(before) : { Version: '2012-10-17', Statement: [] };
  if ([policy.Statement].flat().some((s) => s?.Effect === 'Allow' && JSON.stringify(s).includes(JSON.stringify(topic.arn)))) return null;
  policy.Statement = [policy.Statement, {
    Effect: 'Allow', Principal: { Service: 'sns.amazonaws.com' }, Action: 'sqs:SendMessage', Resource: QueueArn, Condition: { ArnEquals: { 'aws:SourceArn': topic.arn } },
  }].flat();
  try {
    await setPolicy(queue, JSON.stringify(policy));
  } catch (error) {
    if (!isConflict(error) || attempt === conflictsMax) throw error;
    return letSend(topic, name, attempt + 1);
  }
  const extended = await loadQueue(topic, name); // the undo must not overwrite a later change
  return () => setPolicy(extended, before);
}

export function publish(topic, fifo) {
  const attributes = pairsEditor('attribute', [], true), id = newID(); // which is the same if it is tried again
  openForm({
    title: `Publish to ${topic.name}`, submit: 'Publish', wide: true,
    fields: (draw) => html`<p><label>Message <textarea name="Message" rows="9" required autofocus spellcheck="false"></textarea></label></p>
      ${fifo ? html`<div class="fields">${field('MessageGroupId', 'Message group', { value: 'default', required: true })}
        ${field('MessageDeduplicationId', 'Deduplication ID', { value: id, required: true })}</div>` : field('Subject', 'Subject', { hint: 'Optional.' })}
      ${attributes.draw(draw)}`,
    async run(values) {
      const given = Object.entries(attributesOf(attributes.pairs())).flatMap(([name, value], i) => [
        [`MessageAttributes.entry.${i + 1}.Name`, name],
        ...Object.entries(value).map(([key, text]) => [`MessageAttributes.entry.${i + 1}.Value.${key}`, text]),
      ]);
      await ask('Publish', [['TopicArn', topic.arn], ...Object.entries(values).filter(([, value]) => value), ...given], topic);
      return 'Published. Every subscriber whose filter matches will get the message.';
    },
  });
}

export function unsubscribe(topic, { arn, waiting }, name) {
  openForm({
    title: `Unsubscribe ${name}?`, submit: 'Unsubscribe', danger: true,
    fields: () => html`<p>${waiting ? 'Undelivered messages will be deleted. ' : ''}A subscribed queue keeps the messages that it already has.</p>`,
    async run() {
      await ask('Unsubscribe', { SubscriptionArn: arn }, topic);
      return `${name} was unsubscribed from ${topic.name}.`;
    },
  });
}

export function deleteTopic(view, topic) {
  openForm({
    title: `Delete ${topic.name}?`, submit: 'Delete the topic', danger: true, ready: ({ confirm }) => confirm === topic.name,
    fields: () => html`<p>Its subscriptions will be deleted too. Subscribed queues keep their messages. <b>This cannot be undone.</b></p>${confirmed(topic.name)}`,
    async run({ confirm }) {
      await ask('DeleteTopic', { TopicArn: topic.arn }, { ...topic, confirm });
      return () => view.go('/console/topics');
    },
  });
}
