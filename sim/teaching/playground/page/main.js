// The page: it draws everything anew when there is something new to see.

const $ = (id) => document.getElementById(id);
const SPEEDS = [
  [0, 'paused'], [0.02, '1/50'], [0.1, '1/10'], [0.3, '1/3'], [1, 'real time'], [FAST, 'as fast as possible'],
];

function whatRuns() {
  const hosts = run.seen.Hosts.filter((host) => host.Role !== 'client').length;
  const unmodified = `${hosts} hosts run the unmodified chasqui code.`;
  const build = run.mistake ? 'This build has a deliberate mistake.' : unmodified;
  if (!run.seen.EndsAt) return build;
  return `${build} The scenario ends at ${seconds(run.seen.EndsAt)}, unless you add a fault or a message.`;
}

function statusText() {
  switch (run.phase) {
    case 'loading': return 'Loading chasqui.';
    case 'starting': return 'The cluster is starting. The first messages arrive in a few seconds.';
    case 'running': return whatRuns();
    case 'ending': return 'The cluster gets time to recover, and then every guarantee is checked.';
    case 'failed': return 'The run has failed.';
    default: return 'The run is over.';
  }
}

function speeds() {
  const running = run.phase === 'running';
  const end = () => {
    check();
    draw();
  };
  return html`<label>Speed <select @change=${(event) => setSpeed(Number(event.target.value))} disabled=${!running}>
      ${SPEEDS.map(([speed, name]) => html`<option value=${speed} .selected=${speed === run.speed}>${name}</option>`)}
    </select></label>
    <output>${seconds(run.at)}</output>
    <button type="button" class="main" disabled=${!running} @click=${end}
      title="The faults end. Then every guarantee is checked.">End all faults and check</button>
    ${projector(draw)}`;
}

// draw draws the page. If that removes or disables the control with the focus, the part of the page that had the
// control gets the focus, so that a reader with a keyboard continues from there.
function draw() {
  const focused = document.activeElement;
  const part = focused.closest('[tabindex="-1"]');
  drawParts();
  const lost = !focused.isConnected || focused.matches(':disabled');
  if (lost && part instanceof HTMLElement) part.focus({ preventScroll: true });
}

function drawParts() {
  measureVerdict();
  render($('status'), statusText());
  render($('speeds'), speeds());
  render($('verdict'), verdict());
  render($('description'), description());
  render($('experiments'), experiments());
  document.body.classList.toggle('asks', trial !== null);
  for (const id of ['message', 'settings']) $(id).parentElement.hidden = !run.seen;
  if (!run.seen) return;
  const width = Math.max(300, $('picture').clientWidth / scale());
  render($('picture'), run.verdict?.Pictures ? happened(width) : picture(width));
  render($('controls'), run.verdict ? scenario() : controls());
  render($('numbers'), numbers());
  render($('results'), results());
  render($('own'), ownMessage());
  render($('message'), oneMessage());
  render($('settings'), settings());
  render($('story'), story());
}

function main() {
  if (!canRun()) {
    $('old').hidden = false;
    $('page').hidden = true;
    return;
  }
  addEventListener('resize', draw);
  addEventListener('popstate', () => location.reload());
  try {
    const { text, mistake, experiment } = readAddress(location.href);
    Object.assign(run, { text, mistake });
    if (experiment !== null) openTrial(experiment);
    start(draw);
  } catch (error) {
    fail(error);
  }
  $('about').hidden = !run.text.startsWith(LIKE);
  // A reader who has followed a link came for its scenario, and not for the experiments.
  if (run.text && run.text !== OWN_SCENARIO) $('story').after($('experiments'));
  draw();
}
main();
