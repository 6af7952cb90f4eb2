// Words that a reader may not know. explained(text) marks them, and a pointer or the focus on one shows what it means.
import { html } from './template.js';

const WORDS = {
  'acknowledge|acknowledged|acknowledges': 'To acknowledge a message is to say: it is stored, and will not be lost.',
  'backend host|backend hosts': 'Backend hosts keep the messages, on their disks.',
  'balancer|balancers': 'A balancer passes the connections of clients on to frontends that work.',
  'candidate|candidates': 'A host that wants to become the leader, and asks the others for their votes.',
  catalog: 'The list of all queues. The metadata hosts keep it.',
  committed: 'Stored by a majority, and so final.',
  'checksum|checksums': 'A number that is computed from data. If the data changes, the number no longer matches.',
  'consumer|consumers': 'A program that receives messages from a queue, works on them, and deletes them.',
  'cut': 'A cut is a broken network. Packets between the two sides get lost.',
  'deduplication ID|deduplication IDs': 'A producer gives it to a message. If it sends the message again within five minutes, the queue recognises the duplicate.',
  'FIFO queue|FIFO queues': 'A queue that keeps the order of messages in each message group. First in, first out.',
  'follower|followers': 'A host that copies what its leader decides.',
  'frontend|frontends': 'Frontends answer the requests of clients. They ask the backend hosts, and store nothing themselves.',
  'heartbeat|heartbeats': 'A short packet that a leader sends many times a second. It says: I am still here.',
  'journal|journals': 'The file in which a host writes everything down first.',
  'lag': 'How far a replica is behind its leader.',
  'lead|leads|leader|leaders': 'The hosts that keep the same data elect one of them as the leader. Only it decides. If it is silent, the others elect a new one.',
  'log': 'Each host writes down what it does, in order. That is its log. Hosts with the same log have the same data.',
  majority: 'More than half: two of three hosts. Two majorities always have a host in common.',
  'message group|message groups': 'The messages of one group come out in the order in which they were sent.',
  'metadata host|metadata hosts': 'Metadata hosts know which queues there are, and where their messages are.',
  outcome: 'What the client knows. ok: it was done. failed: it was not. unknown: no answer came, and it may have been done or not.',
  'producer|producers': 'A program that sends messages to a queue.',
  'receipt handle|handle': 'A receive returns it with the message. A consumer needs it to delete the message.',
  'receive count': 'How often the message has been received.',
  'replica|replicas': 'A copy of the same data on another host.',
  'shard|shards': 'A part of the list of all queues. Each shard is on some of the metadata hosts.',
  'slot|slots|slot-\\d+': 'The queues are divided among slots. Three hosts keep a copy of each slot, and one of them leads it.',
  thread: 'One of the programs that run on a client. It does one thing after the other.',
  SDK: 'The library by which a program uses the queue. It repeats requests that fail.',
  'term|terms': 'Elections are numbered. The time after each is a term, and the leader of the latest term counts.',
  'virtual IP': 'The address that clients use. One balancer has it, and another takes over if the first stops responding.',
  'visibility timeout': 'How long a message is hidden from others after a receive. If it is not deleted by then, another consumer gets it.',
};
const MEANINGS = Object.entries(WORDS).map(([words, meaning]) => [new RegExp(`^(${words})$`, 'i'), meaning]);
const ANY = new RegExp(`\\b(${Object.keys(WORDS).join('|').split('|').sort((a, b) => b.length - a.length).join('|')})\\b(?![-/])`, 'i');

// explained returns a text for a template. Each word is marked where it first comes.
export function explained(text) {
  const seen = new Set();
  return String(text).split(ANY).map((part, i) => {
    const meaning = i % 2 ? MEANINGS.find(([words]) => words.test(part))[1] : '';
    if (!meaning || seen.has(meaning)) return html`<span>${part}</span>`;
    seen.add(meaning);
    return html`<span class="word" tabindex="0" data-meaning=${meaning} aria-description=${meaning}>${part}</span>`;
  });
}

const note = document.createElement('div');
note.className = 'meaning';
note.hidden = true;
document.body.append(note);

function show({ target }) {
  const meaning = target.dataset?.meaning;
  note.hidden = !meaning;
  if (!meaning) return;
  note.textContent = meaning;
  const word = target.getBoundingClientRect(), below = word.bottom + 6;
  note.style.left = `${Math.max(6, Math.min(word.left, innerWidth - note.offsetWidth - 6))}px`;
  note.style.top = `${below + note.offsetHeight < innerHeight ? below : word.top - note.offsetHeight - 6}px`;
}
for (const type of ['pointerover', 'focusin']) document.addEventListener(type, show);
const hide = () => { note.hidden = true; };
document.addEventListener('focusout', hide);
document.addEventListener('scroll', hide, true);
document.addEventListener('keydown', (event) => { if (event.key === 'Escape') hide(); });
