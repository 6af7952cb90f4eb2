// A dead letter that leaves a FIFO queue before an earlier one of its group would reach consumers in the wrong order.
import { html } from './page/template.js';
import { count } from './words.js';
import { scan, gaps, sequenceOf } from './scan.js';

// READ_MAX bounds the messages whose order a page remembers. PAGE_MAX is peek.ScanMax.
const READ_MAX = 500000, PAGE_MAX = 1000;

// overtakeField asks for the consent to that, as the value overtake of a form.
export const overtakeField = (queue) => (queue.fifo
  ? html`<p><label><input type="checkbox" name="overtake"> Let messages overtake earlier messages of their group that stay here</label></p>` : '');

// OVERTAKES says why a message stays without that consent.
export const OVERTAKES = 'it would overtake an earlier message of its group';

// groupOrder returns a function that says whether a message can move in order, and notes that it does. It must get the messages of a take
// oldest first, and scans the queue as far as it needs to.
export function groupOrder(queue, request) {
  const pages = scan(queue, { brief: 1, most: PAGE_MAX });
  const previous = new Map(), latest = new Map(), leaving = new Set(); // previous and leaving have addresses, and latest has sequences
  const readUntil = async (address) => {
    while (!previous.has(address)) {
      const { value: page, done } = await pages.next();
      if (done) return; // the message has left, which the take reports
      if (gaps(page)) throw new Error(`Stopped to keep the order. ${gaps(page)}`);
      if (previous.size >= READ_MAX) throw new Error(`Stopped, because the order of more than ${count(READ_MAX)} messages cannot be checked here. Use chasqui dlq redrive.`);
      for (const m of page.messages) {
        previous.set(m.address, latest.get(sequenceOf(m, request)));
        if (m.state !== 'moving') latest.set(sequenceOf(m, request), m.address);
      }
    }
  };
  return async (message) => {
    await readUntil(message.address);
    const earlier = previous.get(message.address);
    if (earlier && !leaving.has(earlier)) return false;
    if (!request.state || message.state === request.state) leaving.add(message.address); // otherwise the take skips it
    return true;
  };
}
