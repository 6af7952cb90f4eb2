// All queues: filtered, sorted and cut by the server, so that 100,000 of them are no burden.
import { html, each } from './page/template.js';
import { count, rate, lasting, many, moment, size } from './words.js';
import { spark } from './chart.js';
import { act } from './api.js';
import { readByGroups } from './overview.js';
import { createQueue } from './queuedialogs.js';
import { say } from './dialog.js';
import { mayChange, mayCreateQueues } from './permissions.js';

const columns = [['name', 'Queue'], ['visible', 'Waiting'], ['inFlight', 'In flight'], ['delayed', 'Delayed'],
  ['bytes', 'Stored'], ['oldest', 'Oldest'], ['sent', 'In'], ['received', 'Out']];

const zero = (key, queue) => (queue[key] ? key : `${key} zero`);

const badge = ({ label, text }) => html`<span class="badge" data-label=${label} title=${text}>${label}</span> `;

export function queuesPage(view) {
  const asked = new URLSearchParams(location.search);
  let filter = asked.get('filter') ?? '', used = asked.get('used') ?? '', sort = asked.get('sort') ?? 'name', most = 100, later = 0;
  let attention = asked.get('attention') ?? '';
  const remember = () => {
    const query = new URLSearchParams({ ...(filter && { filter }), ...(used && { used }),
      ...(attention && { attention }), ...(sort !== 'name' && { sort }) });
    view.rename(`/console/queues${query.size ? `?${query}` : ''}`);
    view.look();
  };
  const type = (event) => {
    filter = event.target.value.trim();
    clearTimeout(later);
    later = setTimeout(remember, 120);
  };
  const restore = async (queue) => {
    await act('RestoreQueue', { QueueName: queue.name, ID: queue.id }, queue);
    say(`${queue.name} was restored with its messages.`);
  };
  return {
    title: 'Queues',
    resource: () => `queues?${new URLSearchParams({ account: view.account, filter, used, attention, sort, most })}`,
    leave: () => clearTimeout(later),
    draw(data) {
      return html`<div class="head"><h1>Queues</h1>
          <input type="search" aria-label="Filter by name or tag" placeholder="Name, or tag=value  ( / )" .value=${filter} @input=${type} spellcheck="false" autocomplete="off">
          <label><input type="checkbox" .checked=${Boolean(used)} @change=${(event) => { used = event.target.checked ? '1' : ''; remember(); }}> Not empty</label>
          <label><input type="checkbox" .checked=${Boolean(attention)}
            @change=${(event) => { attention = event.target.checked ? '1' : ''; remember(); }}> Needs attention</label>
          ${mayCreateQueues() ? html`<button class="main" @click=${() => createQueue(view)}>Create a queue</button>` : ''}</div>
        ${data ? table(data) : ''}`;
    },
  };

  function table(data) {
    const accounts = new Set(data.rows.map((q) => q.account)).size > 1;
    return html`${data.rows.length ? html`<table class="queues">
        <thead><tr>${each(columns, ([key]) => key, ([key, name]) => html`<th class=${key} aria-sort=${sort === key ? (key === 'name' ? 'ascending' : 'descending') : 'none'}>
          <button @click=${() => { sort = key; remember(); }}>${name}</button></th>`)}<th class="graph">Recent backlog</th></tr></thead>
        <tbody>${each(data.rows, (q) => `${q.account}/${q.name}`, (q) => html`<tr>
          <td class="name"><a href=${`/console/queues/${q.account}/${q.name}`}>${q.name}</a>
            ${accounts ? html` <span class="soft">${q.account}</span>` : ''}
            ${(q.badges ?? []).map(badge)}</td>
          ${each(['visible', 'inFlight', 'delayed'], (key) => key, (key) => html`<td class=${zero(key, q)}>${count(q[key])}</td>`)}
          <td class=${zero('bytes', q)}>${q.bytes ? size(q.bytes) : 0}${q.cap ? ` of ${size(q.cap)}` : ''}</td>
          <td class="oldest">${q.oldest ? lasting(data.now - q.oldest) : readByGroups(q) ? html`<small>read by consumer groups</small>` : ''}</td>
          ${each(['sent', 'received'], (key) => key, (key) => html`<td class=${zero(key, q)}>${q.measured ? `${rate(q[key])}/s` : '…'}</td>`)}
          <td class="graph">${spark(q.spark)}</td></tr>`)}</tbody></table>`
      : html`<p class="soft">${attention ? 'No queue here needs attention.'
        : filter ? `No ${used ? 'queue with messages' : 'queue'} has “${filter}” in its name or a tag.`
        : data.partly ? '' : used ? 'All queues are empty.' : 'There are no queues yet.'}</p>`}
      ${data.more ? html`<p class="soft">Showing the first ${count(data.rows.length)}. ${data.rows.length < data.most ? html`<button @click=${() => { most = Math.min(data.most, 4 * most); view.look(); }}>Show more</button> or filter` : 'Filter'} by name or tag.</p>` : ''}
      ${data.partly ? html`<p class="soft">There are too many queues to search them all.</p>` : ''}
      ${data.deleted.length ? html`<section><h2>Recently deleted</h2><ul class="list">${each(data.deleted, (q) => q.id, (q) => html`<li><b>${q.name}</b>
        <span>deleted ${moment(q.deleted)}, ${lasting(q.until - data.now)} left to restore</span>${mayChange() ? html`<button @click=${() => restore(q).catch((error) => say(error.message))}>Restore</button>` : ''}</li>`)}</ul></section>` : ''}`;
  }
}
