// A scene of a recorded run: what has happened, and the picture of that moment. Package sim/report makes scenes.
import { html } from './template.js';
import { explained } from './glossary.js';
import { cluster } from './cluster.js';

// drawScene returns it. row is the room between two rows, which has the texts of arrows.
export function drawScene(title, hosts, scene, width, row) {
  const looks = hosts.map((host) => (
    { state: 'well', copy: host.role === 'backend' ? '' : undefined, ...host, ...scene.hosts?.[host.id] }));
  const arrows = (scene.arrows ?? []).map((arrow, i) => ({ id: i, ...arrow }));
  const links = (scene.cuts ?? []).map(([from, to]) => ({ from, to, heat: 0, cut: true }));
  return html`<article class=${scene.broken ? 'run broken' : 'run'}><h2>${title}</h2>
    <div class="says">${(scene.says ?? []).map(([what, why]) => html`<p><strong>${explained(what)}</strong> ${explained(why)}</p>`)}</div>
    ${cluster(looks, width, `${title}, at ${scene.at / 1000} seconds`, { links, arrows, row })}</article>`;
}
