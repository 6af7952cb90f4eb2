// Guided experiments. The reader first says what will happen. Then it happens, and the page says what the run showed.
//
// steps are what happens, with the seconds since the first fault: a fault as in a scenario, { ends } with the index
// of the step whose fault ends then, or { sends } with a queue that gets a message, so that a send meets the fault. All
// other faults end when the reader leaves. $1 is the backend host that leads, $2 and $3 are the other two, and $zone is
// the data center with the virtual IP. after is how long the reader watches, in seconds of the run.
//
// told says what was measured, and shown returns the index of the answer that the run bears out, or null. Both get the
// measurements of trial.js. usual is the answer that why explains, and why is shown only if the run has borne it out.
//
// The last experiments have a mistake of package sim/bugs in the program. They end with the verdict, and measure that.

const SLOW = 0.1 * SECOND; // a send without a fault takes a few milliseconds
const PROBES = [[0, { sends: 'orders' }], [0, { sends: 'sensors' }]];
// Each queue has four consumers and a delay of two seconds, so all consumers are at work when the fault begins.
const WORK_FOR_ALL = PROBES.flatMap(([, message]) => Array(4).fill([-2.125, message]));

const plural = (n, thing) => `${n || 'no'} ${thing}${n === 1 ? '' : 's'}`;

// first returns the index of the answer of the first case that is true, or null.
const first = (...cases) => cases.find(([applies]) => applies)?.[1] ?? null;

const bothSlowest = ({ orders, sensors }) =>
  `the slowest send waited ${duration(orders.Slowest)} for orders, and ${duration(sensors.Slowest)} for sensors.`;

const backlogOf = ({ orders, sensors }) => {
  const backlog = orders.Backlog + sensors.Backlog, remaining = orders.Remaining + sensors.Remaining;
  if (!backlog) return 'No message was waiting when the fault began.';
  return `Consumers received ${backlog - remaining} of the ${plural(backlog, 'message')} that had been waiting.`;
};
const allArrived = ({ orders, sensors }) => orders.Remaining + sensors.Remaining === 0;

// succession says how the old leader stepped down, and a new one was elected.
function succession({ steppedDown, elected }) {
  const old = steppedDown === null ? 'did not step down' : `stepped down after ${duration(steppedDown)}`;
  const next = elected === null ? 'no new leader was elected' : `a new leader was elected after ${duration(elected)}`;
  const both = `the old leader ${old}, and ${next}.`;
  if (steppedDown === null || elected === null) return both;
  if (steppedDown <= elected) return `${both} There was no leader for ${duration(elected - steppedDown)}.`;
  return `${both} Two hosts believed that they led for ${duration(steppedDown - elected)}.`;
}

const EXPERIMENTS = [
  {
    title: 'Kill the leader', steps: [[0, 'power leader:slot-0'], PROBES[0]], after: 6, speed: 1,
    question: 'Three backend hosts store each message of the queue orders. One of them leads: it decides in which ' +
      'order messages are stored. It loses power now. What do producers notice?',
    answers: ['Some of their messages are lost', 'Some sends take longer', 'They get errors until the host is back'],
    usual: 1,
    watch: 'Watch which host leads now, and how long the slowest send takes.',
    told: (m) => `the slowest send to orders waited ${duration(m.orders.Slowest)}, and ` +
      `${plural(m.orders.Rejected, 'send')} got an error. ${backlogOf(m)}`,
    shown: (m) => first([m.orders.Rejected > 0 && m.orders.Sent === 0, 2],
      [m.orders.Sent > 0 && m.orders.Slowest > SLOW && allArrived(m), 1]),
    why: 'The other two hosts get no heartbeats from the leader, and elect a new leader. Each acknowledged message ' +
      'was on two disks, so one of them has it. Frontends retry the requests that were in progress.',
  },
  {
    title: 'Partition the leader', steps: [[0, 'cut leader:slot-0']], after: 3, speed: 0.2,
    question: 'The network cable of the leader is pulled, and nothing else happens to it. It cannot know that the ' +
      'other two will elect a new leader. What does it do?',
    answers: ['It continues, and there are two leaders', 'It steps down before the others elect a leader', 'It exits'],
    usual: 1,
    watch: 'The run is in slow motion now. Watch when the old leader steps down, and when a new leader is elected.',
    told: succession,
    shown: ({ exited, steppedDown, elected }) => first([exited !== null, 2],
      [elected !== null && (steppedDown ?? Infinity) > elected, 0], [elected !== null, 1]),
    why: 'A leader that gets no response from a majority steps down, and the followers usually wait longer than ' +
      'that before an election. There can still be two leaders for a moment. That does no harm: each message must ' +
      'be stored by a majority, and the old leader reaches only itself.',
  },
  {
    title: 'One of three is left', steps: [[0, 'power backend-1 backend-2'], ...PROBES], after: 7, speed: 1,
    question: 'Two of the three backend hosts lose power. The third one and its disk are healthy. Does the queue ' +
      'orders still accept messages?',
    answers: ['Yes, one disk is better than none', 'No, although the host is healthy'],
    usual: 1,
    watch: 'Watch “sent”. Does it still grow?',
    told: ({ orders, sensors }) => `orders acknowledged ${plural(orders.Sent, 'new message')}, and sensors ` +
      `${plural(sensors.Sent, 'new message')}.`,
    shown: ({ orders }) => (orders.Sent > 0 ? 0 : 1),
    why: 'The remaining host cannot know whether the others are dead or only unreachable. If they could reach each ' +
      'other, they would be a majority, and would continue without it. Then the replicas of the queue would ' +
      'diverge. So storing anything needs a quorum: two of the three hosts.',
  },
  {
    title: 'Lose a data center', steps: [[0, 'zone-outage by $zone'], ...PROBES], after: 12, speed: 1,
    question: 'A network partition isolates the data center that has the virtual IP, with all its hosts except the ' +
      'client. Does the system keep working?',
    answers: ['No, the virtual IP is unreachable', 'Only one of the two queues does', 'Yes, after a pause'],
    usual: 2,
    watch: 'Look for the flag: it marks the balancer that serves clients.',
    told: (m) => `${bothSlowest(m)} The queues acknowledged ${plural(m.orders.Sent + m.sensors.Sent, 'new message')}.`,
    shown: ({ orders, sensors }) => [orders, sensors].filter((queue) => queue.Sent > 0).length,
    why: 'Each role has a host in another data center. The second balancer takes over the virtual IP, and two of ' +
      'three backend hosts are a majority. With only two data centers, one of them would have two of the three, and ' +
      'losing that one would stop everything.',
  },
  {
    title: 'One slow disk', steps: [[0, 'slow-disk leader:slot-0 by 300'], ...PROBES], after: 8, speed: 1,
    question: 'The disk of the leader of orders becomes 300 times as slow. The disks of the other two hosts are ' +
      'fast. The queue sensors has no leader. Which sends become slow?',
    answers: ['None: two fast disks are enough', 'Those to orders', 'Those to both queues'],
    usual: 1,
    watch: 'Compare the slowest sends of both queues.',
    told: bothSlowest,
    shown: ({ orders, sensors }) => first([orders.Slowest > SLOW, sensors.Slowest > SLOW ? 2 : 1],
      [sensors.Slowest <= SLOW, 0]),
    why: 'A leader writes each message to its own disk first, and then replicates it. Without a leader, a send ' +
      'waits only for the two fastest of the three disks.',
  },
  {
    title: 'With and without a leader', steps: [[0, 'kill leader:slot-0'], ...PROBES], after: 6, speed: 1,
    question: 'Any backend host accepts messages for the queue sensors, and a second host must store them too. The ' +
      'process on the host that leads orders is killed. What is different for sensors?',
    answers: ['Its sends do not wait for an election', 'It loses messages', 'Nothing is different'],
    usual: 0,
    watch: 'Compare the slowest sends of both queues.',
    told: (m) => `${bothSlowest(m)} ${backlogOf(m)}`,
    shown: (m) => first([!allArrived(m), null], [m.orders.Slowest > 2 * m.sensors.Slowest, 0],
      [m.sensors.Slowest <= 2 * m.orders.Slowest, 2]),
    why: 'Without a leader there is no election to wait for. That has a price: hosts that cannot reach each other ' +
      'may deliver the same message, so consumers can get a message twice.',
  },
  {
    title: 'The same message twice', steps: [...WORK_FOR_ALL, [0, 'cut client-2']], after: 10, speed: 1,
    question: 'Some consumers run on client-2. It is partitioned while they work on messages. What happens to these ' +
      'messages?',
    answers: ['They are lost with the client', 'Other consumers get them later', 'They wait until client-2 is back'],
    usual: 1,
    watch: 'Wait for more than five seconds, and look at “twice”.',
    told: ({ orders, sensors }) => `${plural(orders.Repeated + sensors.Repeated, 'message')} arrived a second time.`,
    shown: ({ orders, sensors }) => first([orders.Repeated + sensors.Repeated > 0, 1]),
    why: 'A receive only hides a message, for five seconds here. If the message is not deleted within this ' +
      'visibility timeout, its consumer may have died, so another consumer gets it. But the first consumer may have ' +
      'done the work, and only failed to delete the message. So consumers must be idempotent.',
  },
  {
    title: 'Destroy a disk', steps: [[0, 'wipe leader:slot-0'], [3, { ends: 0 }]], after: 10, speed: 1,
    question: 'The leader loses its disk, with all messages on it. After three seconds it comes back with an empty ' +
      'disk. What is lost?',
    answers: ['Messages that only the leader had', 'Nothing that was acknowledged', 'All waiting messages'],
    usual: 1,
    watch: 'Watch the host come back, and whether “received” still grows.',
    told: (m) => `orders acknowledged ${plural(m.orders.Sent, 'new message')}. ${backlogOf(m)}`,
    shown: (m) => first([allArrived(m), 1]),
    why: 'A send is acknowledged when two disks have the message, so losing one disk loses nothing. Losing two at ' +
      'the same time exceeds what three replicas tolerate. Try it, and then choose “End all faults and check”.',
  },
  {
    title: 'A mistake: stored in memory only', mistake: 'follower-acknowledges-before-its-disk', after: 12, speed: 1,
    steps: [
      [0, 'cut $3'], [1, 'slow-disk $2 by 3000'], [3.5, { sends: 'orders' }], [4, { ends: 1 }], [4, 'power $2 by 1'],
      [4.2, { ends: 0 }], [4.2, 'cut $1'], [5, { ends: 4 }],
    ],
    question: 'This build has a mistake: a follower acknowledges a message before it is on its disk. One follower ' +
      'is partitioned. The other has a slow disk, and then loses power. When both are back, the leader is ' +
      'partitioned. What breaks?',
    answers: [
      'Nothing: the leader has every message on its disk', 'Acknowledged messages are lost',
      'Producers get errors, but no message is lost',
    ],
    usual: 1,
    watch: 'Follow one message: which hosts have it on disk when its send is acknowledged?',
    shown: ({ lost, held, rejected }) => first([lost > 0, 1], [held && rejected > 0, 2], [held, 0]),
    why: 'Sends were acknowledged when only the leader had the messages on disk. The other two hosts elected a new ' +
      'leader that never had them.',
  },
  {
    title: 'A mistake: the host that forgot', mistake: 'wiped-host-forms-the-group-anew', after: 10, speed: 1,
    steps: [
      [0, 'cut $3'], [3.5, { sends: 'orders' }], [4, 'wipe $2'], [4.5, { ends: 0 }], [4.5, 'cut $1'],
      [5.5, { ends: 2 }],
    ],
    question: 'This build has a mistake: a host that comes back with an empty disk votes at once. One host is ' +
      'partitioned while the others store messages. Then one of those two loses its disk, and the other is ' +
      'partitioned. What breaks?',
    answers: ['Nothing: two of three hosts work again', 'The queue stops', 'Acknowledged messages are lost'],
    usual: 2,
    watch: 'Watch which host leads when the host with the empty disk is back.',
    shown: ({ lost, unavailable, held }) => first([lost > 0, 2], [unavailable > 0, 1], [held, 0]),
    why: 'The host that had been partitioned and the host with the empty disk are a majority, and elected a leader. ' +
      'Neither had the latest messages. Without the mistake, a host with an empty disk asks the others what it may ' +
      'have acknowledged before it votes again.',
  },
];
