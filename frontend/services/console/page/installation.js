// The picture of an installation: a row of boxes for each role, and in the boxes a dot for each replica of a raft group. A full dot
// leads its group. When another host takes over, the dot travels there.
//
// rows is a list of { title, hosts }. A host has
//   id, detail   its name, and what a pointer at it shows
//   state        'well', 'troubled' or 'silent'
//   flag         whether it holds the virtual IP
//   groups       its replicas: { group, name, role, lag }; role is 'leader', 'follower' or 'missing', and lag the entries it lacks
//   copy         where it has the message that is looked at: 'disk', 'memory' or, if it does not have it, ''; may be left out
//   lit          whether it is what the reader should look at
//   side         1 or 2 if a cut separates it from the hosts of the other side. They stand on two sides of a wall then.
//
// arrows is a list of { id, from, to, text, state }. from and to are ids of hosts, and state is 'now', 'past' or 'lost'.
import { svg, each } from './template.js';

const GAP = 14, BOX_MIN = 104, BOX_MAX = 240, NAME = 32, TITLE = 22, DOT = 20, PAD = 10, WALL = 16, COPY = 20;
const COPIES = { disk: 'has it on disk', memory: 'in memory only' };

export function installation(rows, width, summary, arrows = []) {
  const boxes = [], titles = [], walls = [], leaders = [];
  // place puts hosts beside one another, in as many lines as that takes, and returns the height of all.
  const place = (hosts, left, top, room) => {
    if (!hosts.length) return 0;
    const lines = Math.ceil(hosts.length / Math.max(1, Math.floor((room + GAP) / (BOX_MIN + GAP))));
    const inLine = Math.ceil(hosts.length / lines);
    const boxWidth = Math.min(BOX_MAX, (room - GAP * (inLine - 1)) / inLine);
    const dotsInLine = Math.max(1, Math.floor((boxWidth - 2 * PAD + DOT - 16) / DOT));
    const most = Math.max(...hosts.map((host) => host.groups?.length ?? 0));
    const height = NAME + Math.ceil(most / dotsInLine) * DOT + (most ? 4 : 0) + (hosts.some((host) => host.copy !== undefined) ? COPY : 0);
    hosts.forEach((host, i) => {
      const dots = (host.groups ?? []).map((replica, k) => ({ ...replica, x: PAD + 8 + (k % dotsInLine) * DOT, y: NAME + 6 + Math.floor(k / dotsInLine) * DOT }));
      boxes.push({ host, dots, x: left + (i % inLine) * (boxWidth + GAP), y: top + Math.floor(i / inLine) * (height + GAP), width: boxWidth, height });
    });
    return lines * (height + GAP);
  };
  const widest = (side) => Math.max(0, ...rows.map(({ hosts }) => hosts.filter((host) => host.side === side).length));
  const wall = Math.min(Math.max((width * widest(1)) / (widest(1) + widest(2) || 1), BOX_MIN + WALL), width - BOX_MIN - WALL);
  let y = 0;
  for (const { title, hosts } of rows) {
    if (!hosts.length) continue;
    titles.push({ title, y: y + 13 });
    const top = y;
    y += TITLE;
    const [both, first, second] = [undefined, 1, 2].map((side) => hosts.filter((host) => host.side === side));
    if (first.length || second.length) {
      y += Math.max(place(first, 0, y, wall - WALL), place(second, wall + WALL, y, width - wall - WALL));
      walls.push({ title, x: wall, from: top, to: y - 4 });
    }
    y += place(both, 0, y, width) + 6;
  }
  const order = rows.flatMap(({ hosts }) => hosts); // an element that changes its place in the page does not travel
  boxes.sort((a, b) => order.indexOf(a.host) - order.indexOf(b.host));
  for (const { host, dots, x, y: top } of boxes) {
    for (const dot of dots) {
      if (dot.role !== 'leader') continue;
      // A second leader of a group, which there should not be, has a dot of its own.
      const key = leaders.some((l) => l.group === dot.group) ? `${dot.group} ${host.id}` : dot.group;
      leaders.push({ ...dot, key, x: x + dot.x, y: top + dot.y });
    }
  }
  const total = Math.max(1, y - GAP - 5);
  return svg`<svg class="installation" role="img" aria-label=${summary} width=${width} height=${total} viewBox=${`0 0 ${width} ${total}`}>
    <defs><pattern id="silent" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><rect class="stripe" width="2" height="7"></rect></pattern>
      <marker id="head" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="5" markerHeight="5" orient="auto"><path d="M0 0l8 4l-8 4z"></path></marker></defs>
    ${each(walls, (w) => w.title, (w) => svg`<path class="wall" d=${`M${w.x} ${w.from}V${w.to}`}></path>`)}
    ${each(titles, (t) => t.title, (t) => svg`<text class="role" x="0" y=${t.y}>${t.title}</text>`)}
    ${each(boxes, (b) => b.host.id, drawHost)}
    ${each(leaders, (d) => d.key, drawLeader)}
    ${each(connect(arrows, boxes), (a) => a.id, drawArrow)}
  </svg>`;
}

function drawHost({ host, x, y, width, height, dots }) {
  return svg`<g class=${`host ${host.state}${host.lit ? ' lit' : ''}`} .style=${`transform: translate(${x}px, ${y}px)`}>
    <title>${host.detail}</title>
    <rect class="box" width=${width} height=${height} rx="7"></rect>
    <rect class="veil" width=${width} height=${height} rx="7"></rect>
    <circle class="state" cx=${PAD + 4} cy="16" r="4"></circle>
    <text class="name" x=${PAD + 14} y="20">${host.id}</text>
    ${host.copy ? svg`<g class=${`copy ${host.copy}`} .style=${`transform: translate(${PAD}px, ${height - COPY}px)`}>
      <path d="M0.5 0.5h14v10h-14z"></path><path class="fold" d="M0.5 0.5l7 5.5l7 -5.5"></path><text x="20" y="10">${COPIES[host.copy]}</text></g>` : ''}
    ${host.flag ? svg`<path class="flag" d=${`M${width - 17} 24v-15l12 4.5l-12 4.5`}></path>` : ''}
    ${each(dots, (d) => d.group, (d) => svg`<g class=${`replica ${d.role}`}>
      ${d.lag > 0 ? svg`<path class="lag" d=${`M${d.x} ${d.y + 8}v${Math.min(8, 2 + Math.log10(d.lag) * 2)}`}></path>` : ''}
      <circle cx=${d.x} cy=${d.y} r="7.5"></circle><text x=${d.x} y=${d.y + 3.5}>${d.name}</text></g>`)}
  </g>`;
}

function drawLeader({ x, y, name }) {
  return svg`<g class="leads" .style=${`transform: translate(${x}px, ${y}px)`}><circle r="8"></circle><text y="3.5">${name}</text></g>`;
}

// connect finds the ways of arrows, side by side.
function connect(arrows, boxes) {
  const known = new Map(boxes.map((box) => [box.host.id, box]));
  return arrows.filter(({ from, to }) => known.has(from) && known.has(to)).map((arrow, k, all) => {
    const from = known.get(arrow.from), to = known.get(arrow.to), down = from.y < to.y, aside = k - (all.length - 1) / 2;
    const x1 = from.x + from.width / 2 + aside * 18, x2 = to.x + to.width / 2 + aside * 18;
    const y1 = from.y + (down ? from.height : 0), y2 = to.y + (down ? 0 : to.height), bend = (y2 - y1) / 2;
    return { ...arrow, way: `M${x1} ${y1}C${x1} ${y1 + bend} ${x2} ${y2 - bend} ${x2} ${y2}`, x: (x1 + x2) / 2, y: (y1 + y2) / 2 + aside * 17 };
  });
}

function drawArrow({ way, x, y, text, state }) {
  return svg`<g class=${`arrow ${state}`}><path d=${way} marker-end="url(#head)"></path><text x=${x} y=${y}>${text}</text></g>`;
}
