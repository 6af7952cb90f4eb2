// One message and its way: any message of the producers, or one that the reader writes.

const RESENT_AT = '8s'; // when a new run sends a message that the reader writes after the verdict

const OWN_TEXT_PATTERN = String.raw`[^\p{Cc}\uFFFE\uFFFF]*`; // a scenario rejects these characters

const EVENTS = {
  sent: (_, m) => `A producer sends it to ${m.Queue}`,
  synced: (host) => `${host} has it on disk`,
  acknowledged: () => 'The producer gets the acknowledgement',
  rejected: (error) => `The producer gets the error ${error}`,
  unanswered: () => 'The producer gets no response, and gives up',
  received: (consumer) => `${consumer} receives it`,
  deleted: (consumer) => `${consumer} has done the work, and deletes it`,
};
const USUAL_WAY = [
  ['acknowledged', EVENTS.acknowledged()], ['received', 'A consumer receives it'], ['deleted', 'It is deleted'],
];

// oneMessage tells what has become of the message that is followed.
function oneMessage() {
  const m = run.message;
  if (!m || run.verdict && !run.pinned) return run.verdict ? '' : html`<p>The next message is on its way.</p>`;
  const sent = m.Events[0].At, has = (kind) => m.Events.some(({ Kind }) => Kind === kind);
  const expected = run.verdict || has('rejected') || has('unanswered') ? [] : USUAL_WAY.filter(([kind]) => !has(kind));
  const leaveMessage = () => {
    run.pinned = '';
    run.message = null;
    draw();
  };
  return html`${m.Text ? html`<p class="written"><q>${m.Text}</q> ${run.verdict ? '' : html`<button type="button"
      @click=${leaveMessage}>Follow other messages</button>`}</p>` : ''}
    <ol>${m.Events.map(({ At, Kind, Detail }) => html`<li class="done">${EVENTS[Kind](Detail, m)}
        <span class="soft">${Kind === 'sent' ? `at ${seconds(At, 3)}` : `after ${duration(At - sent)}`}</span></li>`)}
      ${expected.map(([, text]) => html`<li>${text} …</li>`)}</ol>
    ${run.verdict && !has('received') ? html`<p>No consumer has received it.</p>` : ''}`;
}

// quoted returns a text as the line of a message has it.
const quoted = (text) => JSON.stringify(text).replaceAll('#', '\\x23')
  .replace(/\s/g, (space) => `\\u${space.charCodeAt(0).toString(16).padStart(4, '0')}`);

let sendFailure = '';

function sendOwn(event) {
  event.preventDefault();
  const { queue, text } = event.currentTarget.elements;
  if (run.verdict) {
    visit(linkTo(withLine(run.text, `${RESENT_AT} message ${queue.value} ${quoted(text.value)}`), run.mistake));
    return;
  }
  try {
    send(queue.value, text.value);
    sendFailure = '';
  } catch (error) {
    sendFailure = `It was not sent: ${error.message}.`;
  }
  draw();
}

// ownMessage is the form with which the reader sends a message.
function ownMessage() {
  const queues = run.seen.Queues ?? [];
  return html`<form class="buttons" @submit=${sendOwn}>
      <input name="text" required maxlength="200" placeholder="Your own message" aria-label="Your own message"
        pattern=${OWN_TEXT_PATTERN} title="Any text without control characters, such as tabs.">
      <label>to <select name="queue">${queues.map(({ Name }) => html`<option>${Name}</option>`)}</select></label>
      <button disabled=${run.phase !== 'running' && !run.verdict}>${run.verdict ? 'Send in a new run' : 'Send'}</button>
    </form><p role="alert">${sendFailure}</p>`;
}
