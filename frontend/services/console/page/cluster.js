// The picture of a cluster: a column for each data center, and a row for each role. A host always stands at the same place.
//
// hosts is a list of
//   id, role, zone   its name, its role, and its data center, from 0
//   state            'well', 'troubled' or 'silent'
//   note             what it does, in a few words; may be left out
//   leads, flag      whether it leads a group of hosts, and whether it has the virtual IP
//   copy             where it has the message that is looked at: 'disk', 'memory' or, if it does not have it, ''; may be left out
//   apart            whether a cut separates it from most of the others
//   lit              whether it is what the reader should look at
//
// links is a list of { from, to, heat, cut }. heat is from 0 to 1, and says how much traffic there is. Nothing passes a link that is cut.
// arrows is a list of { id, from, to, text, state }. state is 'now', 'broken', 'waits' or 'lost'. The last two end half-way.
// row is the room between two rows.
// choose, if it is given, is called with the name of a host that the reader chooses, or with the number of a data center.
import { svg, each } from './template.js';

const ROLES = ['client', 'balancer', 'frontend', 'serve', 'metadata', 'manager', 'backend', 'console', 'application'];
const NARROW = 500, TITLE = 26, BELOW = 22, BOX_MIN = 100, BOX_MAX = 190, BOX = 44, COPY = 19;
const COPIES = { disk: 'on disk', memory: 'in memory' };
const NOTES = { client: 'sends, receives', balancer: 'routes traffic', frontend: 'serves the API', metadata: 'stores the catalog', backend: 'stores messages' };

export function cluster(hosts, width, summary, { links = [], arrows = [], row = 30, choose } = {}) {
  const zones = [...new Set(hosts.map((host) => host.zone))].sort((a, b) => a - b);
  const gap = width < NARROW ? 4 : 10, room = width / zones.length - gap;
  const inLine = Math.max(1, Math.floor((room + gap) / (BOX_MIN + 2 * gap))), boxes = new Map();
  let top = TITLE + gap;
  for (const role of ROLES) {
    const columns = zones.map((zone) => hosts.filter((host) => host.role === role && host.zone === zone));
    const most = Math.max(...columns.map((column) => column.length));
    if (!most) continue;
    const height = BOX + (columns.flat().some((host) => host.copy !== undefined) ? COPY : 0), across = Math.min(inLine, most);
    const boxWidth = Math.min(BOX_MAX, (room - gap) / across - gap);
    columns.forEach((column, z) => column.forEach((host, i) => {
      const line = Math.floor(i / across), beside = Math.min(across, column.length - line * across);
      const left = (width / zones.length) * (z + 0.5) - (beside * (boxWidth + gap) - gap) / 2;
      boxes.set(host.id, { host, x: left + (i % across) * (boxWidth + gap), y: top + line * (height + gap), width: boxWidth, height });
    }));
    top += Math.ceil(most / across) * (height + gap) - gap + row;
  }
  const height = top - row + BELOW; // links between the hosts of the last row bend there
  return svg`<svg class=${width < NARROW ? 'cluster narrow' : 'cluster'} role=${choose ? 'group' : 'img'} aria-label=${summary} width=${width} height=${height} viewBox=${`0 0 ${width} ${height}`}>
    <defs><marker id="head" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="5" markerHeight="5" orient="auto"><path d="M0 0l8 4l-8 4z"></path></marker></defs>
    ${each(zones, (zone) => zone, (zone) => drawZone(zone, zones.indexOf(zone) * (width / zones.length) + gap / 2, room, height, choose))}
    ${each(links.filter(({ from, to }) => boxes.has(from) && boxes.has(to)), (l) => `${l.from} ${l.to}`, (l) => drawLink(l, boxes))}
    ${each(arrows.filter(({ from, to }) => boxes.has(from) && boxes.has(to)), (a) => a.id, (a) => drawArrow(a, boxes, arrows.indexOf(a) - (arrows.length - 1) / 2))}
    ${each([...boxes.values()], (b) => b.host.id, (b) => drawHost(b, choose))}
  </svg>`;
}

// pressed returns what listens to the keys that press a button.
const pressed = (act) => (event) => {
  if (event.key !== 'Enter' && event.key !== ' ') return;
  event.preventDefault();
  act();
};

function drawZone(zone, x, width, height, choose) {
  const act = choose && (() => choose(zone));
  return svg`<g class="zone">
    <rect class="ground" x=${x} y="0" width=${width} height=${height} rx="10"></rect>
    <g class=${choose && 'button'} role=${choose && 'button'} tabindex=${choose && 0} @click=${act} @keydown=${act && pressed(act)}>
      <rect class="title" x=${x} y="0" width=${width} height=${TITLE} rx="10"></rect><text x=${x + width / 2} y="18">data center ${zone + 1}</text></g>
  </g>`;
}

function drawHost({ host, x, y, width, height }, choose) {
  const act = choose && (() => choose(host.id)), middle = width / 2, note = host.note ?? NOTES[host.role] ?? 'runs';
  const looks = ['host', host.state, host.leads && 'leads', host.apart && 'apart', host.lit && 'lit', choose && 'button'].filter(Boolean).join(' ');
  return svg`<g class=${looks} role=${choose && 'button'} tabindex=${choose && 0}
    aria-pressed=${choose && (host.lit ? 'true' : 'false')}
    @click=${act} @keydown=${act && pressed(act)} .style=${`transform: translate(${x}px, ${y}px)`}>
    <rect class="box" width=${width} height=${height} rx="7"></rect>
    <text class="name" x=${middle} y="18">${host.id}</text>
    <text class="note" x=${middle} y="34">${note}</text>
    ${host.flag ? svg`<path class="flag" d=${`M${width - 8} 15v-13l9 4l-9 4`}></path>` : ''}
    ${host.copy ? svg`<g class=${`copy ${host.copy}`} .style=${`transform: translate(${middle - 36}px, ${height - COPY - 1}px)`}>
      <path d="M0.5 0.5h14v10h-14z"></path><path class="fold" d="M0.5 0.5l7 5.5l7 -5.5"></path><text x="20" y="10">${COPIES[host.copy]}</text></g>` : ''}
  </g>`;
}

// way returns a path between the middles of two boxes. Boxes of one row are connected below it.
function way(from, to) {
  const [x1, x2] = [from, to].map((b) => b.x + b.width / 2), [y1, y2] = [from, to].map((b) => b.y + b.height / 2);
  const bend = Math.abs(y1 - y2) < 1 ? from.height / 2 + 30 : 0;
  return { d: `M${x1} ${y1}Q${(x1 + x2) / 2} ${(y1 + y2) / 2 + 1.6 * bend} ${x2} ${y2}`, x: (x1 + x2) / 2, y: (y1 + y2) / 2 + 0.8 * bend };
}

function drawLink({ from, to, heat, cut }, boxes) {
  const { d, x, y } = way(boxes.get(from), boxes.get(to));
  return svg`<g class=${cut ? 'link cut' : 'link'}><path d=${d} .style=${cut ? '' : `opacity: ${(0.9 * heat).toFixed(2)}; stroke-width: ${(1 + 3 * heat).toFixed(1)}px`}></path>
    ${cut ? svg`<path class="cross" d=${`M${x - 5} ${y - 5}l10 10m0 -10l-10 10`}></path>` : ''}</g>`;
}

// drawArrow draws an arrow. aside is its place among all, from the middle on. Its text is where it begins, because other hosts may be in the way.
function drawArrow({ from, to, text, state }, boxes, aside) {
  const a = boxes.get(from), b = boxes.get(to), down = a.y < b.y, middle = (box) => box.x + box.width / 2 + 20 * aside;
  const x = middle(a), y = a.y + (down ? a.height : 0), right = middle(b) - x, far = b.y + (down ? 0 : b.height) - y;
  const at = (way) => [x + right * Math.min(1, way / Math.abs(far)), y + far * Math.min(1, way / Math.abs(far))];
  const [x2, y2] = at(state === 'lost' || state === 'waits' ? 52 : Infinity), [textX, textY] = at(33);
  return svg`<g class=${`arrow ${state}`}><path d=${`M${x} ${y}L${x2} ${y2}`} marker-end="url(#head)"></path>
    ${state === 'lost' ? svg`<path class="cross" d=${`M${x2 - 6} ${y2 - 6}l12 12m0 -12l-12 12`}></path>` : ''}
    <text x=${textX} y=${textY + 4 + 17 * aside}>${text}</text></g>`;
}
