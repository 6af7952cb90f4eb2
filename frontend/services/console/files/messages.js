// The messages in a queue: the first ones, or those that have a text. Looking changes nothing: no message is hidden or counted as received.
import { html, each } from './page/template.js';
import { count, due, lasting, many, moment } from './words.js';
import { scan, gaps } from './scan.js';
import { isLog } from './queuedialogs.js';
import { stageOf } from './deadletters.js';

const states = { visible: 'waiting', 'in flight': 'in flight', delayed: 'delayed', moving: 'moving', schedule: 'schedule' };
const FIRST = 10, MORE = 50; // how many messages a list has at first, and how many more a search or a click adds
const isID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const option = ([value, words]) => html`<option value=${value}>${words}</option>`;

// stateOf says what a message is, and when that changes.
function stateOf({ state, schedule, visibleAt }, now) {
  const event = { delayed: 'due', 'in flight': 'times out', schedule: 'next' }[state];
  return html`${schedule ? html`<span class="badge">schedule</span> ${schedule.split(';')[0]}` : states[state]}
    ${event ? html`<small>${event} ${due(visibleAt, now)}</small>` : ''}`;
}

export function messageList(view, account, name) {
  const address = new URLSearchParams({ account, name });
  let found = null, wrong = '', asking = false, turn = 0, wanted = '', since = '', state = '', newest = '', stage = null;
  const stop = () => {
    turn++;
    asking = false;
    view.draw();
  };
  const terms = () => ({ text: wanted, state, since: since && new Date(since).getTime(), newest });
  // look lists the first messages, or adds to the list. A newer look ends those before.
  const look = async (goesOn = false) => {
    const mine = ++turn;
    const searched = [state && `in the state “${states[state]}”`, wanted && `with “${wanted}”`,
      since && `sent since ${moment(terms().since)}`].filter(Boolean).join(', ');
    let list = goesOn ? found : { messages: [], read: 0, locked: 0, searched, next: '', unfinished: true };
    const most = goesOn || searched ? MORE : FIRST, enough = list.messages.length + most;
    if (searched || found?.searched) found = list; // a refreshed list stays until the first answer
    asking = true;
    wrong = '';
    view.draw();
    try {
      for await (const page of scan({ account, name }, { ...terms(), most }, list.next)) {
        if (mine !== turn) return;
        found = list = withPage(list, page);
        view.draw();
        if (list.messages.length >= enough) break;
      }
    } catch (error) {
      if (mine === turn) wrong = error.message;
    }
    if (mine === turn) stop();
  };
  const refresh = () => look();
  const submit = (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    wanted = form.get('text').trim();
    since = form.get('since');
    state = form.get('state');
    newest = form.get('newest');
    look();
  };
  return {
    look: refresh,
    leave: () => { turn++; },
    draw(queue) {
      if (queue.denied.includes('ReceiveMessage')) return html`<section><h2>Messages</h2><p class="soft">To see them, you need the permission sqs:ReceiveMessage.</p></section>`;
      if (stage !== stageOf(queue)) queueMicrotask(refresh);
      stage = stageOf(queue);
      const all = queue.visible + queue.inFlight + queue.delayed;
      return html`<section><div class="head"><h2>Messages</h2><form @submit=${submit}><input type="search" name="text" .value=${wanted} aria-label="Search the messages" placeholder="Text, field=value or ID" spellcheck="false" autocomplete="off">
          <select name="state" aria-label="State" @change=${(event) => event.target.form.requestSubmit()}>
            ${[['', 'any state'], ...Object.entries(states)].map(option)}</select>
          <select name="newest" aria-label="Order" @change=${(event) => event.target.form.requestSubmit()}>
            ${[['', 'oldest first'], ['1', 'newest first']].map(option)}</select>
          <label>sent since <input type="datetime-local" name="since" .value=${since}></label>
          <button>Search</button></form><span class="buttons"><button disabled=${asking} @click=${refresh}>Refresh</button>
          <a class="button" download href=${`/console/api/file?${address}&${new URLSearchParams(terms())}`} title="One JSON object per line. Messages that cannot be decrypted are skipped. chasqui msg send --exported sends them again.">Download</a></span></div>
        <p class="wrong" role="alert">${wrong || (found ? gaps(found) : '')}</p>${found?.searched ? progress(all) : html`<p class="soft">Viewing messages does not count as a receive.</p>`}
        ${found?.messages.length ? html`<table class="messages"><thead><tr><th>Message</th><th class="state">State</th><th class="age">Sent</th><th class="receives">Received</th>${queue.fifo ? html`<th class="group">Group</th>` : ''}</tr></thead>
          <tbody>${each(found.messages, (m) => m.id, (m) => html`<tr><td class="body"><a href=${`/console/queues/${queue.account}/${queue.name}/${m.address}`}>${m.locked ? '(cannot be decrypted)' : m.body || '(empty)'}</a></td>
            <td class="state">${stateOf(m, queue.now)}</td><td class="age">${lasting(queue.now - m.sent)} ago</td>
            <td class="receives">${m.receives ? `${count(m.receives)}×` : 'never'}</td>
            ${queue.fifo ? html`<td class="group">${m.group}</td>` : ''}</tr>`)}</tbody></table>` : ''}
        ${found && !found.searched && !found.unfinished && !found.incomplete && !found.messages.length ? html`<p class="soft">${isLog(queue.attributes) ? 'All messages have been consumed. The log still retains them.' : 'The queue is empty.'}</p>` : ''}
        ${found?.next && !found.searched && found.messages.length < all ? html`<p><button disabled=${asking} @click=${() => look(true)}>Show more</button></p>` : ''}</section>`;
    },
  };

  // progress says how far a search is.
  function progress(all) {
    const { messages, read, byID, unfinished, searched } = found;
    return html`<p role="status">${asking ? html`<progress max=${all || 1} .value=${read} aria-label="Messages read"></progress> ` : ''}${many(messages.length, 'message')} ${searched}${
      unfinished ? ` so far; ${count(read)} of about ${count(Math.max(all, read))} ${byID ? 'IDs compared' : 'read'}.` : gaps(found) ? '.' : '. The whole queue was searched.'}
      ${asking ? html`<button @click=${stop}>Stop</button>` : unfinished ? html`<button @click=${() => look(true)}>Continue</button>` : ''}
      ${isID.test(wanted) ? html`<a href=${`/console/queues/${account}/${name}/${wanted.toLowerCase()}`}>History of this ID</a>` : ''}</p>`;
  }
}

// withPage returns a list with the next page of its scan. A search for a UUID reads the queue twice: for the ID, and for the text.
function withPage(list, { messages, next, read, locked, incomplete, byID }) {
  const all = new Map([...list.messages, ...messages].map((m) => [m.id, m])); // a message comes twice if its long delay ends meanwhile
  return {
    ...list, messages: [...all.values()], next, unfinished: Boolean(next), byID,
    read: (byID === list.byID ? list.read : 0) + read, locked: list.locked + locked, incomplete: list.incomplete || incomplete,
  };
}
