// The deleted messages that a queue keeps: a search with a count and a sample, and the replay of what it has found.
import { html, each } from './page/template.js';
import { count, many, moment, setting } from './words.js';
import { scan, gaps, taker, keptFor, TAKE_MAX } from './scan.js';
import { openForm } from './dialog.js';
import { field } from './queuedialogs.js';
import { may, mayRemove } from './permissions.js';

const SAMPLE_MAX = 10;
// PAGE_MAX is peek.ScanMax.
const PAGE_MAX = 1000;
// SELECTED_MAX bounds the messages of one replay, whose addresses are all in the memory of the page.
const SELECTED_MAX = 500_000;
// A replay with a rate sends this many batches per second.
const BATCHES_PER_SECOND = 10;

const sleep = (ms) => new Promise((resolve) => { setTimeout(resolve, ms); });

// deletedList is the section of a queue's page. It calls replayed after it has sent messages back.
export function deletedList(view, account, name, replayed) {
  let found = null;
  let wrong = '';
  let searching = null;
  const stop = () => {
    searching = null;
    found = null;
    view.draw();
  };
  const search = async (terms) => {
    const mine = newSelection(terms);
    searching = mine;
    found = mine;
    wrong = '';
    view.draw();
    const request = { ...terms, state: 'deleted', most: SAMPLE_MAX };
    try {
      for await (const page of scan({ account, name }, request)) {
        if (searching !== mine) return;
        addPage(mine, page);
        if (mine.sample.length === SAMPLE_MAX) Object.assign(request, { brief: 1, most: PAGE_MAX });
        view.draw();
      }
    } catch (error) {
      if (searching !== mine) return;
      wrong = error.message;
      found = null;
    }
    searching = null;
    view.draw();
  };
  const submit = (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    const time = (input) => form.get(input) && new Date(form.get(input)).getTime();
    search({
      text: form.get('deletedText').trim(),
      deletedBy: form.get('deletedBy').trim(),
      deletedSince: time('deletedSince'),
      deletedUntil: time('deletedUntil') && time('deletedUntil') + 1000, // the page shows whole seconds
    });
  };
  const replay = async (queue) => {
    const selection = found;
    await openReplay(queue, selection);
    if (found === selection) search(selection.terms);
    replayed();
  };
  const result = (queue) => {
    if (searching) {
      return html`<p role="status"><progress aria-label="Messages read"></progress>
        ${many(found.selected.length, 'message')} so far; ${count(found.read)} read.
        <button @click=${stop}>Stop</button></p>`;
    }
    // In a FIFO queue, later messages would overtake those that could not be read.
    const mayReplay = mayRemove(queue) && may(queue, 'SendMessage') && !(queue.fifo && gaps(found));
    const button = html`<button class="main" @click=${() => replay(queue)}>Replay…</button>`;
    return html`<p role="status">${summary(found)} ${found.selected.length && mayReplay ? button : ''}</p>
      ${sampleTable(queue, found.sample)}`;
  };
  return {
    leave: () => { searching = null; },
    draw(queue) {
      if (!keptFor(queue) || queue.denied.includes('ReceiveMessage')) return '';
      return html`<section><div class="head"><h2>Deleted messages</h2><form @submit=${submit}>
          <input type="search" name="deletedText" aria-label="Search the deleted messages"
            placeholder="Text, field=value or ID" spellcheck="false" autocomplete="off">
          <input type="search" name="deletedBy" aria-label="Deleted by" placeholder="Deleted by user or address"
            spellcheck="false" autocomplete="off">
          <label>deleted since <input type="datetime-local" step="1" name="deletedSince"></label>
          <label>until <input type="datetime-local" step="1" name="deletedUntil"></label>
          <button>Find</button></form></div>
        <p class="wrong" role="alert">${wrong || (found ? gaps(found) : '')}</p>
        ${found ? result(queue) : html`<p class="soft">The queue keeps each message for ${setting(keptFor(queue))} after
          its delete. Find messages to see a count and a sample before you replay them.</p>`}</section>`;
    },
  };
}

const newSelection = (terms) => ({
  terms, selected: [], sample: [], replayedBefore: 0, first: Infinity, last: 0, read: 0, locked: 0, erasedUntil: 0,
});

// addPage adds a page of a scan to a selection. It leaves out what was replayed before, so that a repeated replay sends
// nothing twice, even if a consumer has deleted it again.
function addPage(selection, page) {
  selection.read += page.read;
  selection.locked += page.locked;
  selection.incomplete ||= page.incomplete;
  selection.erasedUntil = Math.max(selection.erasedUntil, page.erasedUntil);
  for (const m of page.messages) {
    if (m.replayed) {
      selection.replayedBefore++;
      continue;
    }
    const first = m.source ? m.arrived : Math.min(m.sent, m.arrived); // as selectedOf in package peek
    selection.selected.push({ address: m.address, group: m.group, first, arrived: m.arrived, seq: m.seq });
    selection.first = Math.min(selection.first, m.deleted);
    selection.last = Math.max(selection.last, m.deleted);
    if (selection.sample.length < SAMPLE_MAX) selection.sample.push(m);
  }
  if (selection.selected.length > SELECTED_MAX) {
    throw new Error(`More than ${count(SELECTED_MAX)} messages match. Choose a shorter time, or use chasqui msg replay.`);
  }
}

function summary({ selected, first, last, replayedBefore, erasedUntil }) {
  return [
    selected.length ? `${many(selected.length, 'message')}, deleted from ${moment(first)} to ${moment(last)}.`
      : 'No deleted message matches.',
    replayedBefore ? `This leaves out ${many(replayedBefore, 'message')} that had been replayed before.` : '',
    erasedUntil ? `Space was short, so messages that were deleted up to ${moment(erasedUntil)} may be missing.` : '',
  ].filter(Boolean).join(' ');
}

function sampleTable(queue, sample) {
  if (!sample.length) return '';
  const row = (m) => html`<tr><td class="body">${m.locked ? '(cannot be decrypted)' : m.body}</td>
    <td>${moment(m.deleted)}</td><td>${m.deletedBy}${m.purged ? html`<small>by a purge</small>` : ''}</td>
    ${queue.fifo ? html`<td class="group">${m.group}</td>` : ''}</tr>`;
  return html`<table class="messages"><thead><tr><th>Sample</th><th>Deleted</th><th>By</th>
    ${queue.fifo ? html`<th class="group">Group</th>` : ''}</tr></thead>
    <tbody>${each(sample, (m) => m.address, row)}</tbody></table>`;
}

// inGroupOrder puts each message group into its original order, like the function of that name in package peek.
function inGroupOrder(messages) {
  const groups = Map.groupBy(messages, (m) => m.group);
  for (const members of groups.values()) members.sort((a, b) => b.first - a.first || b.arrived - a.arrived || b.seq - a.seq);
  return messages.map((m) => groups.get(m.group).pop());
}

// inTurns lets all partitions advance at the same pace, in batches, like the function of that name in package peek.
function inTurns(messages) {
  const batches = [];
  for (const all of Map.groupBy(messages, (m) => parseInt(m.address, 10)).values()) {
    for (let from = 0; from < all.length; from += TAKE_MAX) {
      batches.push({ members: all.slice(from, from + TAKE_MAX), progress: from / all.length });
    }
  }
  return batches.sort((a, b) => a.progress - b.progress).flatMap((batch) => batch.members);
}

// openReplay asks for the rate, and sends the selected messages back. After an error, the same dialog continues.
function openReplay(queue, { selected }) {
  const messages = queue.fifo ? inGroupOrder(selected) : inTurns(selected);
  const way = taker(queue, { action: 'move', state: 'deleted' });
  let next = 0;
  return openForm({
    title: `Replay ${many(messages.length, 'message')}?`,
    submit: 'Replay',
    stops: true,
    fields: () => html`<p>They return to ${queue.name} with their IDs${queue.fifo ? ', and in their order' : ''}. Stop
      the faulty consumers first, or they will delete the messages again.</p>
      ${field('rate', 'Messages per second', { type: 'number', min: 1, hint: 'Leave it empty for no limit.' })}`,
    async run({ rate }, report) {
      const batchSize = rate ? Math.min(TAKE_MAX, Math.ceil(rate / BATCHES_PER_SECOND)) : TAKE_MAX;
      const goOn = () => report(`${count(way.counts.done)} of ${count(messages.length)}`);
      while (next < messages.length && goOn()) {
        const began = Date.now();
        const batch = messages.slice(next, next + batchSize);
        await way.take(batch.filter((m) => !way.taken.has(m)), goOn);
        next += batch.length;
        if (rate && next < messages.length) await sleep(1000 * batch.length / rate - (Date.now() - began));
      }
      const { done, gone } = way.counts;
      return [
        `${many(done, 'message')} replayed.`,
        gone ? `${count(gone)} had already been replayed, had expired or had been erased.` : '',
        way.refusals(),
      ].filter(Boolean).join(' ');
    },
  });
}
