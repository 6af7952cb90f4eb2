// What the reader can do to the host or data center that is chosen.

let chosen = null; // the name of a host, or the number of a data center
function choose(what) {
  chosen = chosen === what ? null : what;
  draw();
}

// Each control has a text for what it does, and one for its end if it lasts. kind is that of the fault, and by its number. Clients cannot be switched off: they must be
// able to say what was answered.
const CONTROLS = [
  { kind: 'kill', does: 'Kill the process', hint: 'It restarts, and recovers from its disk.' },
  { kind: 'power', does: 'Switch off', ends: 'Switch on', hint: 'Everything that was not synced to disk may be lost.' },
  { kind: 'cut', does: 'Unplug', ends: 'Plug in', hint: 'A network partition: no packets pass to or from this host.', clients: true },
  { kind: 'cut-one-way', does: 'Mute it', ends: 'Let it speak again', hint: 'It still receives packets, but the packets that it sends are lost.', clients: true },
  { kind: 'slow-disk', by: 300, does: 'Slow its disk down', ends: 'Fix its disk', hint: 'Each write takes 300 times as long.', stores: true },
  { kind: 'wipe', does: 'Destroy its disk', ends: 'Start it with an empty disk', hint: 'Everything that it has stored is lost.', stores: true },
  { kind: 'wall-jump', by: 5000, does: 'Set its clock 5 s ahead', hint: 'Clock skew: it no longer agrees with the other hosts on the time.' },
];
const ZONE_CONTROLS = [
  { kind: 'power', does: 'Switch it off', ends: 'Switch it on', hint: 'All its hosts lose power.' },
  { kind: 'zone-outage', does: 'Unplug it', ends: 'Plug it in', hint: 'Its hosts can reach only each other.' },
];

const serversIn = (zone) => run.seen.Hosts.filter((host) => host.Zone === zone && host.Role !== 'client').map((host) => host.Name);

function controlsFor(what) {
  if (typeof what === 'number') return ZONE_CONTROLS;
  const { Role } = run.seen.Hosts.find((host) => host.Name === what);
  const stores = ['backend', 'metadata', 'serve'].includes(Role);
  return CONTROLS.filter((control) => (Role !== 'client' || control.clients) && (!control.stores || stores));
}

// under returns the numbers of the faults of a kind that are under way on what is chosen.
function under({ kind }) {
  const hosts = run.seen.Hosts.filter((host) => host.Name === chosen || host.Zone === chosen);
  return new Set(hosts.flatMap((host) => host.Faults ?? []).filter((f) => f.Kind === kind).map((f) => f.Number));
}

function act(control) {
  const numbers = under(control);
  if (numbers.size) noteOwnRepair();
  else noteOwnFault();
  if (numbers.size) numbers.forEach(lift);
  else if (control.kind === 'zone-outage') fault(`zone-outage by ${chosen}`);
  else fault([control.kind, ...(typeof chosen === 'number' ? serversIn(chosen) : [chosen]), ...(control.by ? ['by', control.by] : [])].join(' '));
  draw();
}

function controls() {
  if (chosen === null) return html`<p class="soft">Choose a host or a data center in the diagram. Then break it.</p>`;
  return html`<h2>${typeof chosen === 'number' ? `data center ${chosen + 1}` : chosen}</h2>
    <div class="buttons">${controlsFor(chosen).map((control) => {
      const numbers = under(control), on = numbers.size > 0, scripted = numbers.has(-1);
      return html`<button type="button" class=${on ? 'on' : null} disabled=${run.phase !== 'running' || scripted}
        title=${scripted ? 'The scenario says when this fault ends.' : control.hint}
        @click=${() => act(control)}>${on ? control.ends : control.does}</button>`;
    })}</div>`;
}
