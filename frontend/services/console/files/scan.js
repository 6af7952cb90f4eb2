// The two operations on messages: a scan finds them, and a take deletes or moves them. Package frontend/peek defines both.
import { act, load } from './api.js';
import { many, setting } from './words.js';

// TAKE_MAX is peek.TakeMax.
export const TAKE_MAX = 100;

// keptFor returns for how many seconds a queue keeps its deleted messages, or 0.
export const keptFor = (queue) => Number(queue.attributes.ChasquiKeepDeleted ?? 0);

// afterDelete says whether a delete in a queue can be undone.
export const afterDelete = (queue) => (keptFor(queue)
  ? `The queue keeps deleted messages for ${setting(keptFor(queue))}, so that you can replay them.`
  : 'This cannot be undone.');

// scan yields the pages of the messages that some terms select. It asks for a page only when the loop wants it. after is where to begin.
export async function* scan({ account, name }, terms, after = '') {
  do {
    const page = await load(`messages?${new URLSearchParams({ account, name, ...terms, after })}`);
    yield page;
    after = page.next;
  } while (after);
}

// gaps says which messages a scan could not compare, or is ''.
export const gaps = ({ locked, incomplete }) => [
  locked ? `${many(locked, 'message')} could not be searched, because this frontend cannot decrypt them.` : '',
  incomplete ? 'Messages may be missing, because no reachable host can read them.' : '',
].filter(Boolean).join(' ');

// sequenceOf is peek.Take.SequenceOf: messages that return to different queues have no order.
export const sequenceOf = (m, request) => JSON.stringify([m.group, request.to ? '' : m.source]);

// taker deletes or moves messages of a queue as a request says, and counts the outcomes.
export function taker(queue, request) {
  const stopped = new Set(), reasons = new Map();
  const refuse = (reason) => reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  const counts = { done: 0, gone: 0, skipped: 0 }, taken = new WeakSet();
  // takeSome returns the messages that the server has postponed.
  const takeSome = async (messages, done) => {
    const Request = JSON.stringify({ ...request, addresses: messages.map((m) => m.address) });
    const { outcomes } = JSON.parse((await act('ChasquiTakeMessages', { QueueUrl: queue.url, Request }, queue)).Result);
    outcomes.forEach((outcome, i) => {
      if (outcome.status in counts) counts[outcome.status]++;
      if (outcome.status === 'done') {
        taken.add(messages[i]);
        done(messages[i], outcome);
      } else if (outcome.status === 'refused') {
        refuse(outcome.reason);
        if (queue.fifo && request.action === 'move') stopped.add(sequenceOf(messages[i], request)); // the next take would not know
      }
    });
    const withStatus = (status) => outcomes.filter((outcome) => outcome.status === status);
    const [unknown, failed] = [withStatus('unknown'), withStatus('failed')];
    if (unknown.length) throw new Error(`The outcome for ${many(unknown.length, 'message')} is unknown: ${sentence(unknown[0].reason)}`);
    if (failed.length) throw new Error(`Stopped: ${sentence(failed[0].reason)}`);
    return messages.filter((_, i) => outcomes[i].status === 'postponed');
  };
  return {
    counts,
    taken,
    // refuse counts a message that stays for a reason.
    refuse,
    // take takes messages, which must be listed oldest first. It stops early if goOn returns false. done gets each message
    // that it has taken, with its outcome.
    async take(messages, goOn, done = () => {}) {
      while (goOn()) {
        for (const m of messages) if (stopped.has(sequenceOf(m, request))) refuse('an earlier message of its group cannot move');
        messages = messages.filter((m) => !stopped.has(sequenceOf(m, request)));
        if (messages.length) messages = [...await takeSome(messages.slice(0, TAKE_MAX), done), ...messages.slice(TAKE_MAX)];
        if (!messages.length) return;
      }
    },
    // refusals says why messages have stayed in the queue, or is ''.
    refusals: () => [...reasons].map(([reason, n]) => `${many(n, 'message stays', 'messages stay')} here: ${sentence(reason)}`).join(' '),
    // misses says how many messages were not taken because they had left or changed, or is ''.
    misses: () => [
      counts.gone ? `${many(counts.gone, 'message')} had already left the queue.` : '',
      counts.skipped ? `${many(counts.skipped, 'message was', 'messages were')} in flight or moving.` : '',
    ].filter(Boolean).join(' '),
  };
}

const sentence = (reason) => (reason.endsWith('.') ? reason : `${reason}.`);

// takeOne takes one message, or throws an error that says why it has not.
export async function takeOne(queue, message, action) {
  const one = taker(queue, { action });
  await one.take([message], () => true);
  if (!one.counts.done) throw new Error(`Not done. ${one.refusals() || one.misses()}`);
}
