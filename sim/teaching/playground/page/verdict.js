// The verdict on a run that is over, and how to repeat the run. Package sim/report has made its sentences.

async function copied(text, { currentTarget: button }) {
  try {
    await navigator.clipboard.writeText(text);
  } catch { // the reader has denied it, or the page was served without HTTPS
    prompt('The browser does not let this page use the clipboard. Copy the text from here:', text);
    return;
  }
  button.dataset.label ??= button.textContent;
  button.textContent = 'Copied';
  setTimeout(() => { button.textContent = button.dataset.label; }, 1500);
}

// happened shows step by step how a promise was broken. It begins where a host first has the message.
let step = null;
function happened(width) {
  const { hosts, steps } = run.verdict.Pictures;
  step ??= Math.max(0, steps.findIndex(([scene]) => Object.values(scene.hosts ?? {}).some((look) => look.copy)));
  const turn = (by, text, label) => html`<button type="button" aria-label=${label} disabled=${!steps[step + by]}
    @click=${() => { step += by; draw(); }}>${text}</button>`;
  return html`<div class="buttons">${turn(-1, '◀', 'Previous step')} ${turn(1, '▶', 'Next step')}</div>
    ${drawScene(`How it happened: step ${step + 1} of ${steps.length}`, hosts[0], steps[step][0], width - 32, 40)}`;
}

const newRun = () => html`<button type="button" class="main" @click=${() => restart()}>Start a new run</button>`;

function failure() {
  return html`<section class="verdict broken" role="alert"><h2>This run cannot be shown</h2><p>${run.failure}</p>
    <div class="buttons">${newRun()}</div></section>`;
}

function verdict() {
  if (run.phase === 'failed') return failure();
  const v = run.verdict;
  if (!v) return '';
  return html`<section class=${v.Held ? 'verdict whole' : 'verdict broken'} role="status">
    <h2>${v.Headline}</h2>
    ${v.Beyond ? html`<p>${v.Beyond}</p>` : ''}
    <p id="fates">${v.Messages}</p>
    ${v.Broken ? html`<p>What did not hold:</p><ul>${v.Broken.map((sentence) => html`<li>${sentence}</li>`)}</ul>` : ''}
    <div class="buttons">${newRun()}
      ${run.text === OWN_SCENARIO ? '' : html`<button type="button" @click=${() => location.reload()}>Run this
        scenario again</button>`}</div>
  </section>`;
}

let measuredQueue = ''; // all queues

// results shows the table that "sim replay" prints.
function results() {
  if (!run.verdict) return '';
  const { Table: [[, ...periods], ...rows], Remarks } = run.verdict.Queues[measuredQueue];
  const chooseQueue = ({ target }) => {
    measuredQueue = target.value;
    draw();
  };
  return html`<div class="heading"><h2>What clients experienced</h2>
      <select aria-label="The measured queue" hidden=${run.seen.Queues.length < 2} @change=${chooseQueue}>
        <option value="">all queues</option>${run.seen.Queues.map(({ Name }) => html`<option>${Name}</option>`)}
      </select></div>
    <div class="table" tabindex="0"><table>
      <thead><tr><td></td>${periods.map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
      <tbody>${rows.map(([name, ...cells]) => html`<tr><th scope="row">${name}</th>
        ${cells.map((cell) => html`<td>${cell}</td>`)}</tr>`)}</tbody></table></div>
    ${(Remarks ?? []).map((remark) => html`<p class="soft">${remark}</p>`)}`;
}

// scenario shows how to repeat the run.
function scenario() {
  const v = run.verdict;
  return html`<h2>Replay it</h2><p>This run is deterministic. To replay it, save the scenario as <code>mine.txt</code>,
      and run <code>bin/sim replay mine.txt --keep out${run.mistake && ` --bug ${run.mistake}`}</code>:</p>
    <pre tabindex="0">${v.Text}</pre>
    <div class="buttons"><button type="button" @click=${(event) => copied(v.Text, event)}>Copy the scenario</button>
      <button type="button" @click=${(event) => copied(linkTo(v.Text, run.mistake), event)}>Copy a link to this
        run</button>
      ${run.mistake ? html`<a href=${linkTo(v.Text, '')}>Replay it without the mistake</a>` : ''}</div>
    <p class="soft">Its hash is <code id="hash">${v.Hash}</code>.</p>`;
}
