// The first page: is all well, how much is going on, and where to look.
import { html, each } from './page/template.js';
import { count, rate, lasting, moment, many } from './words.js';
import { past, span } from './chart.js';
import { picture } from './hosts.js';
import { createQueue } from './queuedialogs.js';
import { mayCreateQueues } from './permissions.js';

export function overviewPage(view) {
  return {
    title: 'Overview',
    resource: () => `overview?${new URLSearchParams({ account: view.account, range: span() })}`,
    draw(data) {
      if (!data) return html`<h1>Loading…</h1>`;
      if (data.queues === 0 && !data.problems.length) return welcome(data, view);
      const some = (urgent) => problemList({ ...data, problems: data.problems.filter((p) => p.urgent === urgent) });
      const verdict = html`${headline(data)}${some(true)}${attention(data)}${some(false)}${hostsAreWell(data)}`;
      const { totals, rates, history } = data;
      const survives = html`<p class="soft">The cluster ${data.survives}.</p>`;
      const hosts = data.installation ? html`<section><h2><a href="/console/hosts">Hosts</a></h2>${survives}${picture(data.installation)}</section>` : '';
      if (data.missing) return html`${verdict}<p class="soft">${data.missing}</p>${hosts}`;
      const trouble = data.problems.length > 0; // then the picture comes first
      return html`${verdict}${trouble ? hosts : ''}<p class="soft">${many(data.queues, 'queue')}, counted at ${moment(data.counted)}</p>
        <dl class="tiles">
          ${tile('Waiting', count(totals.visible), pace({ ...totals, ...rates }))}
          ${tile('In flight', count(totals.inFlight), 'received, not deleted yet')}
          ${tile('Delayed', count(totals.delayed), 'not visible yet')}
          ${data.served ? servedTile(data) : ''}
          ${tile('Sent', rates.measured ? `${rate(rates.sent)}/s` : '…', rates.measured ? `received ${rate(rates.received)}/s` : measuring)}
        </dl>
        ${past(history, view.look)}
        ${trouble ? '' : hosts}
        <div class="columns">
          ${list('Waiting longest', data.oldest, 'No messages are waiting.', (q) => `${lasting(data.now - q.oldest)}, ${q.visible ? many(q.visible, 'message') : q.inFlight ? 'in flight' : 'delayed'}`)}
          ${list('Busiest', data.busiest, rates.measured ? 'Nothing was sent or received in the last few seconds.' : measuring, (q) => `${rate(q.sent)}/s in, ${rate(q.received)}/s out`)}
          ${data.deadLetters.length ? list('Dead letters', data.deadLetters, '', (q) => many(q.visible + q.inFlight + q.delayed, 'message'), 'dead-letters') : ''}
        </div>`;
    },
  };
}

const CONCERNS = 8; // that are shown at first

// attention names the queues that a person should look at.
function attention({ concerns = [] }) {
  const line = (c) => html`<li>${c.before}<a href=${`/console/queues/${c.account}/${c.queue}`}>${c.queue}</a>${c.after}${c.since ? `${c.when}${moment(c.since)}` : ''}${
    c.rest}${messageLink(c)}</li>`;
  const lines = (list) => html`<ul class="problems">${each(list, (c) => `${c.account}/${c.queue}`, line)}</ul>`;
  return concerns.length ? html`<section class="attention">${lines(concerns.slice(0, CONCERNS))}${concerns.length > CONCERNS ? html`<details><summary>${concerns.length - CONCERNS} more</summary>${lines(concerns.slice(CONCERNS))}</details>` : ''}</section>` : '';
}

// messageLink leads to the stuck message of a concern.
export const messageLink = ({ account, queue, message }) => (message
  ? html` <a href=${`/console/queues/${account}/${queue}/${message}`}>Show the message</a>` : '');

// headline is what a person must know first.
function headline({ verdict, now }) {
  const began = html`<span class="wide">${since(verdict.since, now, verdict.when || ' since ')}</span>`;
  return html`<h1 class=${`verdict ${verdict.severity || 'well'}`}><i></i><span>${verdict.text}${began}</span></h1>`;
}

const since = (at, now, when) => (at ? html`${when}<span class="soft">${moment(at)}, for ${lasting(now - at)}</span>` : '');

function hostsAreWell({ problems, concerns = [], installation }) {
  return !problems.length && concerns.length && installation ? html`<h2 class="verdict well"><i></i>All hosts are well</h2>` : '';
}

export function problemList({ problems, now }) {
  if (!problems.length) return '';
  return html`<ul class="problems">${each(problems, (p) => `${p.code} ${p.places}`, (p) => html`<li class=${p.severity}>
      <p>${p.places ? html`<b>${place(p.places, p.refused)}</b>: ` : ''}${p.text}${
        since(p.since, now, p.text.endsWith('.') ? ' Since ' : '. Since ')}</p>
      ${p.remedy ? html`<p class="soft">${p.remedy}</p>` : ''}</li>`)}</ul>`;
}

// place links a queue to its page, and a subscription to its topic, where it can get a dead-letter queue.
function place(places, refused) {
  const [, host, queue] = places.match(/^([^\s,]+ )?(\d+\/[\w.-]+)$/) ?? [];
  if (!refused && queue) return html`${host ?? ''}<a href=${`/console/queues/${queue}`}>${queue}</a>`;
  const [, account, topic] = places.match(/arn:aws:sns:[^:]*:(\d+):([^:,]+)(?::|$)/) ?? [];
  return topic ? html`<a href=${`/console/topics/${account}/${topic}`}>${topic}</a>` : places;
}

// servedTile says what clients get. The shares leave out refused requests, so they would mislead while there are some.
function servedTile({ served: [sends, receives], problems }) {
  if (problems.some((p) => p.refused) && !sends.failed && !receives.failed) return tile('Served', 'not all', 'requests are being rejected');
  return tile('Served', served(sends), `of sends and ${served(receives)} of receives`);
}

// served says the share of requests that were carried out.
const served = ({ done, failed }) => (done + failed ? `${failed ? Math.floor((1000 * done) / (done + failed)) / 10 : 100} %` : 'none');

export const tile = (name, value, about) => html`<div><dt>${name}</dt><dd><b>${value}</b><span>${about}</span></dd></div>`;

// readByGroups reports whether only the consumer groups of a log receive its messages. Then none of them waits.
export const readByGroups = (q) => q.visible > 0 && q.oldest === 0;

const measuring = 'measuring…'; // rates are known from the second look on

// pace says how long it takes until nothing waits, or how fast the queue grows.
export function pace({ visible, inFlight, sent, deleted, oldest, measured }) {
  const less = deleted - sent;
  if (readByGroups({ visible, oldest })) return 'read by consumer groups';
  if (visible === 0) return 'no backlog';
  if (!measured) return measuring;
  if (!sent && !deleted) return inFlight ? 'no deletes in the last few seconds' : 'no consumer is processing them';
  if (less > 0.05 * Math.max(1, sent)) return `empty in about ${lasting((visible / less) * 1000)}`;
  if (-less > 0.05 * Math.max(1, sent)) return `growing by ${rate(-less)}/s`;
  return 'backlog is steady';
}

function list(title, queues, none, about, page = 'queues') {
  return html`<section><h2>${title}</h2>${queues.length ? html`<ul class="list">${each(queues, (q) => `${q.account}/${q.name}`, (q) => html`<li>
    <a href=${`/console/${page}/${q.account}/${q.name}`}>${q.name}</a><span>${about(q)}</span></li>`)}</ul>` : html`<p class="soft">${none}</p>`}</section>`;
}

function welcome(data, view) {
  return html`<h1 class="verdict well"><i></i>All is well, and there are no queues yet</h1>
    <p>Create the first one ${mayCreateQueues() ? 'here, from a terminal,' : 'from a terminal'} or with any AWS SDK.</p>
    ${mayCreateQueues() ? html`<p><button class="main" @click=${() => createQueue(view)}>Create a queue</button></p>` : ''}
    <pre>${`chasqui queue create hello
chasqui msg send hello "hello, world"
chasqui msg receive hello --delete`}</pre>
    ${data.installation ? html`<section><h2><a href="/console/hosts">Hosts</a></h2>${picture(data.installation)}</section>` : ''}`;
}
