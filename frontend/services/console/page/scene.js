// A scene of a recorded run: what has happened, and the picture of that moment. Package sim/report makes scenes.
import { html } from './template.js';
import { explained } from './glossary.js';
import { cluster } from './cluster.js';

const NOTE_PARTS_MAX = 2; // more do not fit into the box of a host on a phone

// noteOf returns what the box of a host says below its name, or undefined for the usual words of its role.
function noteOf({ cell, note, fault } = {}) {
  const parts = [cell && `cell ${cell}`, note, fault].filter(Boolean);
  return parts.slice(0, NOTE_PARTS_MAX).join(', ') || undefined;
}

// drawRows returns the state of things other than hosts, such as queues, shards and Raft logs.
function drawRows(rows = []) {
  const drawCell = ({ text, tone }) => html`<span class=${tone ?? 'plain'}>${text}</span>`;
  const drawRow = ({ name, cells }) => html`<div><dt>${name}</dt><dd>${cells.map(drawCell)}</dd></div>`;
  return rows.length ? html`<dl class="rows">${rows.map(drawRow)}</dl>` : '';
}

// drawScene returns it. row is the room between two rows, which has the texts of arrows.
export function drawScene(title, hosts, scene, width, row) {
  const looks = hosts.map((host) => {
    const look = scene.hosts?.[host.id];
    return { state: 'well', copy: host.role === 'backend' ? '' : undefined, ...host, ...look, note: noteOf(look) };
  });
  const arrows = (scene.arrows ?? []).map((arrow, i) => ({ id: i, ...arrow }));
  const links = (scene.cuts ?? []).map(([from, to]) => ({ from, to, heat: 0, cut: true }));
  const says = scene.says ?? [['', 'No new event in this run.']];
  const say = ([what, why]) => html`<p><strong>${explained(what)}</strong> ${explained(why)}</p>`;
  return html`<article class=${scene.broken ? 'run broken' : 'run'}><h2>${title}</h2>
    <div class="says">${says.map(say)}</div>
    ${cluster(looks, width, title, { links, arrows, row })}
    ${drawRows(scene.rows)}</article>`;
}
