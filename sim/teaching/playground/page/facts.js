// What the reader sees beside the picture: the numbers of the queues, and what happens.

const seconds = (time, digits = 1) => `${(time / SECOND).toFixed(digits)} s`;

function duration(time) {
  if (time >= SECOND) return seconds(time);
  return `${(time / 1e6).toFixed(time < 1e7 ? 1 : 0)} ms`;
}

const REPLICATION = { leader: 'with a leader', leaderless: 'without a leader', asynchronous: 'asynchronous' };

const column = (name, hint, value) => ({ name, hint, value });

const WAITING = column('waiting', 'Acknowledged messages that no consumer has received yet.', (q) => q.Waiting);
const SLOWEST = column('slowest', 'How long the slowest send has taken since the latest fault.',
  (q) => duration(run.slowest[q.Name] ?? 0));
const COUNTS = [
  column('sent', 'Messages that the queue has acknowledged.', (q) => q.Sent),
  column('received', 'Acknowledged messages that a consumer has received.', (q) => q.Received),
  WAITING,
  column('twice', 'Acknowledged messages that consumers have received more than once.', (q) => q.Repeated),
  column('rejected', 'Sends that got an error.', (q) => q.Rejected),
  column('unknown', 'Sends that got no response. The message may or may not be stored.', (q) => q.Unknown),
];

// Only the verdict can tell what has become of the messages that never arrived.
const FATES = [
  column('unavailable', 'Acknowledged messages that are on a disk, but out of reach until an operator acts.',
    (q) => run.verdict.Queues[q.Name].Unavailable),
  column('lost', 'Acknowledged messages that were never delivered, and are gone.',
    (q) => run.verdict.Queues[q.Name].Lost),
];

const NARROW = 560; // pixels, in which the columns have no room

function numbers() {
  const queues = run.seen?.Queues ?? [];
  if (!queues.length) return '';
  const columns = run.verdict ? COUNTS.toSpliced(COUNTS.indexOf(WAITING), 1, ...FATES) : [...COUNTS, SLOWEST];
  const kind = ({ Name, Replication, DeadLetters }) => html`${Name}
    <span class="soft">${DeadLetters ? 'dead letters count for their source' : REPLICATION[Replication]}</span>`;
  if ($('numbers').clientWidth < NARROW * scale()) {
    return html`<table class="tall">
      <thead><tr><td></td>${queues.map((queue) => html`<th scope="col">${kind(queue)}</th>`)}</tr></thead>
      <tbody>${columns.map(({ name, hint, value }) => html`<tr><th scope="row" title=${hint}>${name}</th>
        ${queues.map((queue) => html`<td>${value(queue)}</td>`)}</tr>`)}</tbody></table>`;
  }
  return html`<div class="table" tabindex="0"><table><thead><tr><th scope="col">queue</th>
    ${columns.map(({ name, hint }) => html`<th scope="col" title=${hint}>${name}</th>`)}</tr></thead>
    <tbody>${queues.map((queue) => html`<tr><th scope="row">${kind(queue)}</th>
      ${columns.map(({ value }) => html`<td>${value(queue)}</td>`)}</tr>`)}</tbody></table></div>`;
}

let raw = false; // the log instead of sentences

function story() {
  const showsLog = raw && typeof chosen === 'string' && run.phase !== 'judged' && run.phase !== 'failed';
  const lines = showsLog ? run.ask?.(`log ${chosen}`)?.lines ?? [] : null;
  const told = run.story.filter((moment) => (raw ? moment.Text : moment.What));
  return html`<div class="heading"><h2>${lines ? `The log of ${chosen}` : 'What happens'}</h2>
    <button type="button" aria-pressed=${raw ? 'true' : 'false'} title="The server logs. Choose a host to see its whole log." @click=${() => { raw = !raw; draw(); }}>Log</button></div>
    <div class=${raw ? 'story raw' : 'story'} tabindex="0">${lines ? lines.toReversed().map((line) => html`<p>${line}</p>`)
      : told.length ? each(told, (moment) => `${moment.At} ${moment.Text}`, (moment) => (raw ? html`<p>${seconds(moment.At, 3)} ${moment.Text}</p>`
        : html`<p class=${moment.Kind}><span class="soft">${seconds(moment.At, 3)}</span>
          <strong>${named(moment.What)}</strong> ${named(moment.Means)}</p>`))
        : html`<p class="soft">Nothing yet.</p>`}</div>`;
}
