// The page of a lesson: the runs side by side, at the step that the address names.

const $ = (id) => document.getElementById(id);
const data = JSON.parse($('data').textContent);
const last = data.steps.length;
const ROW = 64; // between two rows of hosts, for the texts of arrows

const stepHere = () => Math.min(last, Math.max(1, Number(location.hash.match(/^#step-(\d+)$/)?.[1] ?? 1)));

function draw() {
  const here = stepHere(), turn = (to, text, label) => html`<a class="turn" href=${`#step-${to}`} aria-label=${label}>${text}</a>`;
  render($('steps'), html`${turn(Math.max(1, here - 1), '◀', 'Previous step')}
    ${data.steps.map((_, i) => html`<a href=${`#step-${i + 1}`} aria-current=${i + 1 === here && 'step'} aria-label=${`Step ${i + 1}`}>${i + 1}</a>`)}
    ${turn(Math.min(last, here + 1), '▶', 'Next step')}
    ${projector(drawAll)}`);
  const runs = $('runs');
  const width = Math.max(280, (runs.querySelector('.says')?.clientWidth ?? 0) / scale());
  const scenes = data.steps[here - 1];
  const timed = (title, i) => `${title}, at ${(scenes[i].at / 1000).toFixed(2)} s`;
  const drawn = data.titles.map((title, i) => drawScene(timed(title, i), data.hosts[i], scenes[i], width, ROW));
  render(runs, html`${drawn}`);
}

// drawAll draws twice, because the runs get their width only when they are there. Other lessons are as large as this
// one.
function drawAll() {
  draw();
  draw();
  for (const link of document.querySelectorAll('#ask a, a.next')) link.search = location.search;
}

addEventListener('hashchange', draw);
for (const link of document.querySelectorAll('#answer a')) {
  link.addEventListener('click', (event) => {
    event.preventDefault();
    location.hash = `#step-${link.dataset.step}`;
    $('look').scrollIntoView();
  });
}
addEventListener('resize', draw);
addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest('pre')) return;
  const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (by) location.hash = `#step-${Math.min(last, Math.max(1, stepHere() + by))}`;
});
for (const text of document.querySelectorAll('.background, main > p:not(.soft), li span, details p:not(.soft)')) {
  if (text.querySelector('a')) continue;
  const words = text.textContent;
  text.replaceChildren();
  render(text, explained(words));
}
drawAll();
