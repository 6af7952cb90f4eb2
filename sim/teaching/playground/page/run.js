// The run that the page shows: how fast it goes, what there is to see of it, and what the reader adds to it.

const LOOK = 100, BREATH = 15; // milliseconds of real time
const SECOND = 1e9; // the run counts nanoseconds
const STARTED = 6 * SECOND; // a cluster without faults has elected its leaders by then
const MOMENTS_MAX = 500;
const FAST = 1000;

const run = {
  phase: 'loading', // then 'starting', 'running', 'ending' and 'judged', or 'failed'
  text: '', // the scenario with which it began
  mistake: '', // what is wrong with the program, as package sim/bugs names it
  at: 0, until: 0, speed: FAST, mark: { real: 0, at: 0 }, breath: 0,
  alarm: null, // ring is called when the run reaches the time at
  ask: null, seen: null, story: [], verdict: null, failure: '',
  message: null, // the message that is followed
  pinned: '', // the body of a message that stays in view until the reader leaves it
  slowest: {}, // by queue, how long the slowest send has taken since the latest fault
};

function setSpeed(speed) {
  run.speed = speed;
  run.mark = { real: performance.now(), at: run.at };
}

// slowDown holds the simulator back until real time has caught up, and lets the page draw.
async function slowDown() {
  for (;;) {
    const ahead = run.speed ? (run.at - run.mark.at) / 1e6 / run.speed - (performance.now() - run.mark.real) : 50;
    await wait(Math.max(0, Math.min(ahead, 50)));
    run.breath = performance.now();
    if (run.speed ? ahead <= 50 : run.at < run.until) break;
  }
}

function pace(at) {
  run.at = at;
  if (run.alarm && at >= run.alarm.at) {
    const { ring } = run.alarm;
    run.alarm = null;
    return wait(0).then(ring); // the simulator accepts commands only while it is suspended
  }
  const now = performance.now();
  const ahead = run.speed ? (at - run.mark.at) / 1e6 / run.speed - (now - run.mark.real) : 1;
  if (ahead < -200) run.mark = { real: now, at }; // the processor is too slow: do not catch up
  return ahead > 0 || now - run.breath > BREATH ? slowDown() : undefined;
}

// command changes the run, and returns the simulator's response. A paused run continues for a moment, so that the
// reader sees the effect.
function command(text) {
  const response = run.ask(text);
  if (!response) throw new Error('The simulator is busy. Try it again.');
  if (response.error) throw new Error(response.error);
  run.until = run.at + 5e6;
  return response;
}

// fault injects a fault, written as in a scenario, and returns its number.
const fault = (text) => command(`fault ${text}`).number;
const lift = (number) => command(`lift ${number}`);
const send = (queue, text) => command(`send ${queue} ${text}`);

function endFaults() {
  command('end');
  look();
}

// remember puts a moment before the earlier ones. That a promise is broken, or that a host starts and ends itself again
// and again, is told once.
function remember(moment) {
  if (moment.Kind === 'violation' && run.story.some(({ Means }) => Means === moment.Means)) moment.What = '';
  const [latest, before] = run.story.filter(({ Hosts }) => Hosts?.[0] === moment.Hosts?.[0]);
  // The first of three machines creates an invitation before it starts as a server.
  if (moment.Kind === 'boot' && latest?.Kind === 'boot') moment.What = '';
  const again = moment.Kind === 'exit' && latest?.Kind === 'boot' && before?.Kind === 'exit';
  if (again) run.story.splice(run.story.indexOf(latest), 1);
  else run.story.unshift(moment);
}

function look() {
  const response = run.ask(`look ${run.pinned || (run.message?.Body ?? '')}`);
  if (response) see(response.seen);
}

// see takes in what the simulator shows.
function see(seen) {
  if (seen.Written !== (run.seen?.Written ?? '')) run.pinned = seen.Written;
  run.seen = seen;
  seen.Story?.forEach(remember);
  run.story.length = Math.min(run.story.length, MOMENTS_MAX);
  if (seen.Story?.some(({ Kind }) => Kind === 'fault')) run.slowest = {};
  for (const { Name, Slowest } of seen.Queues ?? []) run.slowest[Name] = Math.max(run.slowest[Name] ?? 0, Slowest);

  // A message is followed until some time after its way has ended.
  const last = seen.Message.Events?.at(-1);
  const ended = ['deleted', 'rejected', 'unanswered'].includes(last?.Kind) && seen.At - last.At > 2 * SECOND;
  run.message = seen.Message.Body && (!ended || run.pinned) ? seen.Message : null;

  const serves = seen.Queues?.some((queue) => queue.Received > 0) &&
    seen.Queues.every((queue) => queue.Received > 0 || queue.Sent === 0);
  if (run.phase === 'starting' && (serves || seen.At > STARTED)) {
    run.phase = 'running';
    run.slowest = {};
    setSpeed(1);
  }
  if (!seen.Open && (run.phase === 'starting' || run.phase === 'running')) {
    run.phase = 'ending';
    setSpeed(FAST);
  }
}

// seeVerdict keeps the hosts as they were seen last, because the simulator shuts them all down before its verdict.
function seeVerdict(verdict) {
  run.verdict = verdict;
  see({ ...verdict.Seen, Hosts: (run.seen ?? verdict.Seen).Hosts });
  run.phase = 'judged';
}

function fail(error) {
  run.phase = 'failed';
  run.failure = error.message;
}

// start runs run.text until its verdict. changed is called when there is something new to see.
async function start(changed) {
  const lines = [];
  const timer = setInterval(() => {
    if (run.ask) look();
    changed();
  }, LOOK);
  try {
    const [simulator, product] = await Promise.all([program('playground'), program('chasqui', run.mistake)]);
    run.phase = 'starting';
    const code = await simulate({
      simulator, product, scenario: run.text, pace,
      print: (line) => lines.push(line),
      started: (ask) => { run.ask = ask; },
    });
    if (code) {
      const reason = lines.find((line) => /^(panic|fatal error):/.test(line)) ?? lines.at(-1);
      throw new Error(reason ?? `the simulator has exited with code ${code}`);
    }
    seeVerdict(JSON.parse(lines.at(-1)));
  } catch (error) {
    fail(error);
    console.error(error);
  } finally {
    clearInterval(timer);
    changed();
  }
}
