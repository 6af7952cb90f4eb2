// The messages in a queue: the first ones, or those that have a text. Looking changes nothing: no message is hidden or counted as received.
import { html, each } from './page/template.js';
import { count, due, lasting, many, moment } from './words.js';
import { load } from './api.js';
import { isLog } from './queuedialogs.js';
import { stageOf } from './deadletters.js';

const states = {
  visible: 'waiting', inFlight: 'in flight', delayed: 'delayed', moving: 'moving', schedule: 'schedule',
};
const enough = { found: 50, read: 100000 }; // of one search, which can be continued
const isID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const option = ([value, words]) => html`<option value=${value}>${words}</option>`;

// stateOf says what a message is, and when that changes.
function stateOf({ state, schedule, visibleAt }, now) {
  const event = { delayed: 'due', inFlight: 'times out', schedule: 'next' }[state];
  return html`${schedule ? html`<span class="badge">schedule</span> ${schedule.split(';')[0]}` : states[state]}
    ${event ? html`<small>${event} ${due(visibleAt, now)}</small>` : ''}`;
}

export function messageList(view, account, name) {
  const address = new URLSearchParams({ account, name });
  let found = null, wrong = '', asking = false, turn = 0, wanted = '', since = '', state = '', stage = null;
  // ask runs one job at a time: a newer one ends those before.
  const ask = async (job) => {
    const mine = ++turn;
    asking = true;
    wrong = '';
    view.draw();
    try {
      await job(() => mine === turn);
    } catch (error) {
      if (mine === turn) wrong = error.message;
    }
    if (mine === turn) stop();
  };
  const stop = () => {
    turn++;
    asking = false;
    view.draw();
  };
  const add = (answer) => { // a message comes twice if it goes to the disks meanwhile
    const messages = new Map([...found.messages, ...answer.messages].map((m) => [m.id, m]));
    found = { ...found, ...answer, messages: [...messages.values()], read: found.read + (answer.read ?? 0) };
  };
  const look = (after = '') => ask(async (current) => {
    const answer = await load(`messages?${address}&after=${after}&most=${after ? 50 : 10}`);
    if (!current()) return;
    if (!after) found = { messages: [], read: 0 };
    add(answer);
  });
  const terms = () => ({ text: wanted, state, since: since && new Date(since).getTime() });
  const search = (after = '') => ask(async (current) => {
    const searched = [state && `in the state “${states[state]}”`, wanted && `with “${wanted}”`,
      since && `sent since ${moment(terms().since)}`].filter(Boolean).join(', ');
    if (!after) found = { messages: [], read: 0, state, searched };
    const { messages: { length }, read } = found;
    do {
      const answer = await load(`found?${address}&${new URLSearchParams({ ...terms(), after })}`);
      if (!current()) return;
      add(answer);
      after = answer.next;
      view.draw();
    } while (after && found.messages.length < length + enough.found && found.read < read + enough.read);
  });
  const submit = (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    wanted = form.get('text').trim();
    since = form.get('since');
    state = form.get('state');
    if (isID.test(wanted)) view.go(`/console/queues/${account}/${name}/${wanted.toLowerCase()}`);
    else if (wanted || since || state) search();
    else look();
  };
  const refresh = () => (found?.searched ? search() : look());
  return {
    look: refresh,
    draw(queue) {
      if (queue.denied.includes('ReceiveMessage')) return html`<section><h2>Messages</h2><p class="soft">To see them, you need the permission sqs:ReceiveMessage.</p></section>`;
      if (stage !== stageOf(queue)) queueMicrotask(refresh);
      stage = stageOf(queue);
      const all = queue.visible + queue.inFlight + queue.delayed;
      return html`<section><div class="head"><h2>Messages</h2><form @submit=${submit}><input type="search" name="text" .value=${wanted} aria-label="Search the messages" placeholder="Text, field=value or ID" spellcheck="false" autocomplete="off">
          <select name="state" aria-label="State" @change=${(event) => event.target.form.requestSubmit()}>
            ${[['', 'any state'], ...Object.entries(states)].map(option)}</select>
          <label>sent since <input type="datetime-local" name="since" .value=${since}></label>
          <button>Search</button></form><button disabled=${asking} @click=${refresh}>Refresh</button>
          <a class="button" download href=${`/console/api/file?${address}&${new URLSearchParams(terms())}`} title="One JSON object per line. Messages that cannot be decrypted are skipped. chasqui msg send --exported sends them again.">Download</a></div>
        <p class="wrong" role="alert">${wrong}</p>${found?.searched ? progress(all) : html`<p class="soft">Viewing messages does not count as a receive.</p>`}
        ${found?.messages.length ? html`<table class="messages"><thead><tr><th>Message</th><th class="state">State</th><th class="age">Sent</th><th class="receives">Received</th>${queue.fifo ? html`<th class="group">Group</th>` : ''}</tr></thead>
          <tbody>${each(found.messages, (m) => m.id, (m) => html`<tr><td class="body"><a href=${`/console/queues/${queue.account}/${queue.name}/${m.partition}-${m.seq}`}>${m.locked ? '(cannot be decrypted)' : m.body || '(empty)'}</a></td>
            <td class="state">${stateOf(m, queue.now)}</td><td class="age">${lasting(queue.now - m.sent)} ago</td>
            <td class="receives">${m.receives ? `${count(m.receives)}×` : 'never'}</td>
            ${queue.fifo ? html`<td class="group">${m.group}</td>` : ''}</tr>`)}</tbody></table>` : ''}
        ${found && !found.searched && !found.messages.length ? html`<p class="soft">${isLog(queue.attributes) ? 'All messages have been consumed. The log still retains them.' : 'The queue is empty.'}</p>` : ''}
        ${found?.next && !found.searched && found.messages.length < all ? html`<p><button disabled=${asking} @click=${() => look(found.next)}>Show more</button></p>` : ''}</section>`;
    },
  };

  // progress says how far a search is.
  function progress(all) {
    const { messages, read, next, searched } = found;
    return html`<p role="status">${asking ? html`<progress max=${all || 1} .value=${read} aria-label="Messages read"></progress> ` : ''}${many(messages.length, 'message')} ${searched}; ${count(read)} of about ${count(Math.max(all, read))} read.
      ${asking ? html`<button @click=${stop}>Stop</button>`
        : next ? html`<button @click=${() => search(next)}>Continue</button>`
        : read < 0.9 * all && found.state !== 'schedule'
          ? 'The rest have left the queue, or are on disk on hosts whose version cannot list them.' : ''}</p>`;
  }
}
