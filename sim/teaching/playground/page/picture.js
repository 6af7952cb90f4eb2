// The picture of the cluster, with what flows between its hosts.

const heats = new Map(); // by 'ONE OTHER', in order of names
const COOLS = 0.8, WARMS = 0.08, HOT = 30000; // bytes that make a line as bright as it gets

function warm(traffic) {
  for (const [pair, heat] of heats) heats.set(pair, heat * COOLS);
  for (const [pair, bytes] of Object.entries(traffic)) {
    const [one, other] = pair.split(' ').sort();
    if (one === other) continue;
    const key = `${one} ${other}`;
    heats.set(key, Math.min(1, (heats.get(key) ?? 0) + WARMS + bytes / HOT));
  }
}

// separated reports whether no packets pass from one host to another, or back.
const separated = (one, other) => one.Cut?.includes(other.Name) || other.Cut?.includes(one.Name);

// leadsOrders says that the only slot has one queue with a leader, as in the playground's own cluster.
const leadsOrders = () => run.text.startsWith(LIKE) &&
  run.seen.Queues?.filter((queue) => queue.Replication === 'leader').map((queue) => queue.Name).join() === 'orders';

function noteOf(host) {
  if (!host.Running) return host.Role === 'client' ? 'switched off' : 'down';
  if (host.Leads?.length && host.Role === 'metadata') return 'leads';
  if (host.Leads?.length) return `leads ${leadsOrders() ? 'orders' : host.Leads.join(', ')}`;
  return host.HasVIP ? 'has the IP' : undefined;
}

// named replaces names that only the programs need. One slot has all messages here.
function named(text) {
  const plain = text.replace(/leads catalog/, 'leads the list of queues');
  return leadsOrders() ? plain.replace(/\bslot-0\b/g, 'the queue orders') : plain;
}

const PLACES = ['', 'memory', 'disk']; // as outcome.Place numbers them

function picture(width) {
  const { Hosts, Traffic, Message } = run.seen;
  const deleted = Message.Events?.some(({ Kind }) => Kind === 'deleted');
  warm(Traffic);
  const byName = new Map(Hosts.map((host) => [host.Name, host]));
  const hosts = Hosts.map((host) => ({
    id: host.Name, role: host.Role, zone: host.Zone, note: noteOf(host), leads: host.Leads?.length > 0, flag: host.HasVIP, apart: host.Cut?.length > Hosts.length / 2,
    state: !host.Running ? 'silent' : host.Faults?.length ? 'troubled' : 'well', lit: chosen === host.Name || chosen === host.Zone,
    copy: host.Role === 'backend' ? (deleted ? '' : PLACES[Message.Copies?.[host.Name] ?? 0]) : undefined,
  }));
  const links = [...heats].map(([pair, heat]) => {
    const [from, to] = pair.split(' ');
    return { from, to, heat, cut: separated(byName.get(from), byName.get(to)) };
  });
  return cluster(hosts, width, 'The cluster. Choose a host or a data center to break it.', { links, choose });
}
