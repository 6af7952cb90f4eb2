// What became of a message: its copies in a queue or behind a topic, and their history. Package frontend/msgtrace searches.
import { html, each } from './page/template.js';
import { count, many, moment } from './words.js';
import { load } from './api.js';

/**
 * @typedef {{place: string, account?: string, queue?: string, status: string, state: string, id: string, address: string,
 *   sent: string, deleted?: string, receives: number, body: string, locked?: boolean}} Copy
 * @typedef {{time: string, queue: string, message_id: string, kind: string, event: string, request_id?: string}} Event
 * @typedef {{kind: string, what: string, place: string, reason: string}} Gap
 * @typedef {{copies: Copy[], events: Event[], gaps: Gap[], searched: string[], examined: number, cursor: string}} Page
 * @typedef {Page & {running: boolean, done: boolean, wrong: string}} Search
 */

// PREVIEW_MAX is how many characters of a body the list shows.
const PREVIEW_MAX = 300;

// colours has the classes of the dots in a history, by the kinds of events.
const colours = {
  sent: 'sent', 'sent-again': 'sent', arrived: 'sent', replayed: 'sent', received: 'received',
  'delete-refused': 'moved', 'dead-lettered': 'moved', moved: 'moved', 'replay-started': 'moved',
};

/**
 * traceLink returns the address of the page that follows a message.
 * @param {'queues' | 'topics'} kind
 * @param {string} account
 * @param {string} name
 */
export const traceLink = (kind, account, name, query = '') =>
  `/console/trace/${kind}/${account}/${name}${query && `?${new URLSearchParams({ query })}`}`;

/**
 * tracePage searches for the query in its address.
 * @param {{draw: () => void, rename: (to: string) => void, me: {user?: string}}} view
 * @param {'queues' | 'topics'} kind
 * @param {string} account
 * @param {string} name
 */
export function tracePage(view, kind, account, name) {
  let query = new URLSearchParams(location.search).get('query') ?? '';
  /** @type {Search | null} */
  let search = null;

  // run asks for the remaining pages of a search, until another one replaces it.
  const run = async (/** @type {Search} */ mine) => {
    search = Object.assign(mine, { running: true, wrong: '' });
    view.draw();
    try {
      while (!mine.done) {
        /** @type {Page} */
        const page = await load(`trace?${new URLSearchParams({ kind, account, name, query, after: mine.cursor })}`);
        if (search !== mine) return;
        for (const list of ['copies', 'events', 'gaps', 'searched']) mine[list] = [...mine[list], ...page[list]];
        Object.assign(mine, { examined: mine.examined + page.examined, cursor: page.cursor, done: !page.cursor });
        view.draw();
      }
    } catch (error) {
      mine.wrong = error.message;
    }
    mine.running = false;
    if (search === mine) view.draw();
  };
  const begin = () => run({
    copies: [], events: [], gaps: [], searched: [], examined: 0, cursor: '', running: true, done: false, wrong: '',
  });
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    query = String(new FormData(event.target).get('query')).trim();
    view.rename(traceLink(kind, account, name, query));
    begin();
  };
  const stop = () => {
    search = { ...search, running: false };
    view.draw();
  };
  if (query) queueMicrotask(begin);

  const scope = kind === 'topics' ? 'the topic, its subscribers' : 'the queue';
  return {
    title: `Follow a message in ${name}`,
    leave: () => { search = null; },
    draw: () => html`<p class="up"><a href=${`/console/${kind}/${account}/${name}`}>${name}</a></p>
      <div class="head"><h1>Follow a message</h1>
        <form @submit=${submit}><input type="search" name="query" .value=${query} required aria-label="Message"
          placeholder="order=4711, or a message ID" spellcheck="false" autocomplete="off">
          <button class="main">Search</button></form></div>
      <p class="soft">Searches ${scope}, their dead-letter queues and the deleted messages that they keep.
        The search changes nothing.</p>
      ${search ? html`<p class="wrong" role="alert">${search.wrong}</p>
        <p role="status">${summary(search)} ${search.running ? html`<button @click=${stop}>Stop</button>`
          : search.done ? '' : html`<button @click=${() => run({ ...search })}>Continue</button>`}</p>
        ${copyList(search.copies)}${gapList(search.gaps)}${history(search.events)}` : ''}`,
  };
}

/** @param {Search} search */
function summary({ copies, searched, examined, running, done, gaps }) {
  const found = `${many(copies.length, 'copy', 'copies')} found in ${many(searched.length, 'place')}`;
  if (!done) return `${running ? 'Searching' : 'The search has stopped'}: ${found}, ${count(examined)} messages read.`;
  return gaps.some((gap) => gap.kind !== 'not-stored') ? `${found}. The search is incomplete.` : `${found}.`;
}

/** @param {Copy[]} copies */
function copyList(copies) {
  if (!copies.length) return '';
  const time = (/** @type {string} */ text) => moment(Date.parse(text));
  const place = (/** @type {Copy} */ m) => {
    if (!m.queue) return m.place;
    return html`<a href=${`/console/queues/${m.account}/${m.queue}${m.deleted ? '' : `/${m.address}`}`}>${m.place}</a>`;
  };
  const row = (/** @type {Copy} */ m) => html`<li><b>${place(m)}</b>: ${m.status}${m.deleted ? `, ${time(m.deleted)}` : ''}
    <p class="soft">Sent ${time(m.sent)}, ${m.receives ? `received ${many(m.receives, 'time')}` : 'never received'}.
      ID <code>${m.id}</code></p>
    <code>${m.locked ? '(cannot be decrypted)' : m.body.slice(0, PREVIEW_MAX)}${m.body.length > PREVIEW_MAX ? '…' : ''}</code></li>`;
  return html`<section><h2>Copies</h2><ul class="copies">${each([...copies.entries()], ([i]) => i, ([, m]) => row(m))}</ul></section>`;
}

/**
 * gapList has one sentence for all gaps that differ only in their place.
 * @param {Gap[]} gaps
 */
function gapList(gaps) {
  if (!gaps.length) return '';
  const groups = [...Map.groupBy(gaps, (gap) => gap.what + gap.reason)];
  const sentence = (/** @type {Gap[]} */ same) => `${same[0].what} ${same.map((gap) => gap.place).join(', ')}: ${same[0].reason}`;
  return html`<section><h2>Not searched</h2><ul class="gaps">${each(groups, ([key]) => key, ([, same]) => html`<li>${sentence(same)}</li>`)}</ul></section>`;
}

/** @param {Event[]} events */
function history(events) {
  if (!events.length) return '';
  const sorted = [...events.entries()].sort(([, a], [, b]) => Date.parse(a.time) - Date.parse(b.time));
  const hasSeveralIDs = events.some((e) => e.message_id !== events[0].message_id);
  const item = (/** @type {Event} */ e) => html`<li class=${colours[e.kind] ?? ''}><time>${moment(Date.parse(e.time))}</time>
    ${e.queue}${hasSeveralIDs ? ` (${e.message_id.slice(0, 8)})` : ''}: ${e.event}${e.request_id ? html` <code>${e.request_id}</code>` : ''}</li>`;
  return html`<section><h2>History</h2><ol class="life">${each(sorted, ([i]) => i, ([, e]) => item(e))}</ol></section>`;
}
