// The scenario of the run, and the settings that the reader can change. A change starts a new run.

const DISTANCES = [0.4, 1, 5, 10, 20, 40]; // milliseconds, one way

const wordsOf = (line) => line.split('#')[0].trim().split(/\s+/);

// withLine returns a scenario with one more line. It replaces the lines whose words isReplaced accepts.
function withLine(text, added, isReplaced = (_) => false) {
  const lines = text.trimEnd().split('\n').filter((line) => !isReplaced(wordsOf(line)));
  const end = lines.findIndex((line) => wordsOf(line).length === 2 && wordsOf(line)[1] === 'end');
  return `${lines.toSpliced(end < 0 ? lines.length : end, 0, added).join('\n')}\n`;
}

// withDistance also replaces the distances of single zones and hosts, which would otherwise win.
const withDistance = (text, milliseconds) =>
  withLine(text, `distance ${milliseconds}ms`, (words) => words[0] === 'distance');

const hasUnequalDistances = (text) =>
  text.split('\n').map(wordsOf).some((words) => words[0] === 'distance' && words.length > 2);

function withReplication(text, queue, mode) {
  const declares = (words) => words[0] === 'queue' && words[1] === queue;
  const declared = text.split('\n').map(wordsOf).find(declares) ?? ['queue', queue];
  const words = [...declared.filter((word) => !word.startsWith('ChasquiReplication=')), `ChasquiReplication=${mode}`];
  const line = words.join(' ');
  if (!text.split('\n').map(wordsOf).some(declares)) return withLine(text, line);
  return text.split('\n').map((old) => (declares(wordsOf(old)) ? line : old)).join('\n'); // the order matters
}

const DEFAULT_LOAD = 'like leader-dies # only for its queues and clients, which are the default ones\n';

// keepingLoad returns a scenario in which a line about one queue does not replace the default queues and clients.
function keepingLoad(text) {
  if (text.split('\n').some((line) => ['like', 'queue'].includes(wordsOf(line)[0]))) return text;
  return text.replace(/^(#.*\n)*/, (comments) => `${comments}${DEFAULT_LOAD}`);
}

// The comments of a scenario describe it as it was, so a changed scenario says that it is one.
const CHANGED = '# You have changed the settings, so the run may differ from this description.';

function change(text) {
  const described = /^#/.test(text) && !text.includes(CHANGED);
  visit(linkTo(described ? text.replace(/^(#.*\n)+/, (comments) => `${comments}${CHANGED}\n`) : text, run.mistake));
}

// description returns the title and the description of a scenario, from the comments with which it begins.
function description() {
  const comments = run.text.match(/^(#.*\n)+/)?.[0].trimEnd().split('\n') ?? [];
  const [title, ...rest] = comments.map((line) => line.replace(/^#+\s*/, ''));
  return title ? html`<h2>${title}</h2><p>${rest.join(' ')}</p>` : '';
}

function settings() {
  const { Hosts, Queues, Distance } = run.seen, apart = Distance / 1e6;
  const distances = [...new Set([...DISTANCES, apart])].sort((a, b) => a - b);
  const isUnequal = hasUnequalDistances(run.text);
  const replication = ({ Name, Replication, NeedsLeader }) => html`<label>Replication of ${Name}
    <select name=${`replication of ${Name}`} disabled=${NeedsLeader}
      title=${NeedsLeader ? 'An order, and deliveries at most once or exactly once, need a leader.' : null}
      @change=${({ target }) => change(withReplication(keepingLoad(run.text), Name, target.value))}>
      ${Object.entries(REPLICATION).map(([mode, name]) => html`<option value=${mode}
        .selected=${mode === Replication}>${name}</option>`)}</select></label>`;
  return html`<h2>Settings</h2><p class="soft">A change starts a new run.</p>
    <div class="settings">${new Set(Hosts.map((host) => host.Zone)).size < 2 ? '' : html`<label>Distance between data
      centers, one way <select name="distance" @change=${({ target }) => change(withDistance(run.text, target.value))}>
        ${isUnequal ? html`<option disabled .selected=${true}>as in the scenario</option>` : ''}
        ${distances.map((ms) => html`<option value=${ms} .selected=${!isUnequal && ms === apart}>${ms} ms</option>`)}
      </select></label>`}
    ${(Queues ?? []).map(replication)}</div>
    ${run.text === OWN_SCENARIO || run.verdict ? '' : html`<details><summary>The scenario</summary>
      <pre tabindex="0">${run.text}</pre></details>`}`;
}
