// Conducts one of the EXPERIMENTS, and says what its run showed.

const CALM = 0.3 * SECOND; // an experiment begins when no send takes longer

// trial is the experiment that is open, or null. It has
//   number, answer   the indexes of the experiment and of the reader's answer
//   began, names     when the first fault begins, and what $1, $2, $3 and $zone stand for
//   faults           for each step so far, the number of the fault that it injected, or null
//   lasted           how long the faults went on, once they are over or measured
//   complete         whether that was as long as the experiment needs
//   measured         what the experiment's told and shown get. It never changes, whatever the run does later
//   disturbed        whether the reader has changed the faults 'during' the experiment, or added some 'after' it
let trial = null;
// hasHadFaults says that the next experiment needs a new run. The cluster may never recover from the reader's faults,
// and those of an experiment can still change the result of the next one after they have ended.
let hasHadFaults = false;

function openTrial(number) {
  trial = { number, answer: null, faults: [], lasted: null, complete: false, measured: null, disturbed: '' };
}

function noteOwnFault() {
  hasHadFaults = true;
  if (trial) trial.disturbed ||= trial.measured ? 'after' : 'during';
}

function noteOwnRepair() {
  if (trial && !trial.measured) trial.disturbed = 'during';
}

function begin(number) {
  const { mistake = '' } = EXPERIMENTS[number];
  const needsNewRun = hasHadFaults || mistake !== run.mistake || run.text !== OWN_SCENARIO || run.phase !== 'running';
  if (needsNewRun) {
    restart({ experiment: number + 1 });
    return;
  }
  openTrial(number);
  setAddress(ownAddress({ experiment: number + 1 }));
  draw();
  $('experiments').scrollIntoView({ block: 'nearest' });
}

function answer(i) {
  const backends = run.seen.Hosts.filter((host) => host.Role === 'backend')
    .sort((a, b) => (b.Leads?.length ?? 0) - (a.Leads?.length ?? 0));
  const zone = run.seen.Hosts.find((host) => host.HasVIP)?.Zone ?? 0;
  const names = { $1: backends[0].Name, $2: backends[1].Name, $3: backends[2].Name, $zone: zone };
  Object.assign(trial, { answer: i, names });
  hasHadFaults = true;
  setSpeed(EXPERIMENTS[trial.number].speed);
  run.alarm = { at: 0, ring: advance };
  draw();
}

function closeTrial() {
  run.alarm = null;
  if (run.phase === 'running') {
    trial.faults.filter((number) => number !== null).forEach(lift);
    setSpeed(1);
    run.pinned = '';
  }
  trial = null;
}

function leave() {
  closeTrial();
  setAddress(ownAddress(run.mistake ? { mistake: run.mistake } : {}));
  draw();
}

// perform does a step, and returns the number of its fault, or null.
function perform(what) {
  if (typeof what === 'string') return fault(what.replace(/\$\w+/, (name) => trial.names[name]));
  if (what.sends) send(what.sends, 'sent by the experiment');
  else lift(trial.faults[what.ends]);
  return null;
}

// advance does the steps that are due, and sets the alarm for the next one. So they happen on time at any speed.
function advance() {
  const { steps, after, mistake } = EXPERIMENTS[trial.number];
  trial.began ??= run.at - Number(steps[0][0]) * SECOND;
  const timeOf = (step) => trial.began + Number(steps[step]?.[0] ?? after) * SECOND;
  while (trial.faults.length < steps.length && timeOf(trial.faults.length) <= run.at) {
    trial.faults.push(perform(steps[trial.faults.length][1]));
  }
  if (timeOf(trial.faults.length) > run.at) {
    run.alarm = { at: timeOf(trial.faults.length), ring: advance };
    return;
  }
  trial.complete = true;
  if (mistake) check();
  else stopWatching();
}

// stopWatching ends the time that the experiment measures.
function stopWatching() {
  if (!trial || trial.answer === null || trial.lasted !== null) return;
  run.alarm = null;
  trial.began = Math.min(trial.began ?? run.at, run.at);
  trial.lasted = run.at - trial.began;
  if (EXPERIMENTS[trial.number].mistake) return;
  look();
  const when = (kind, matches) => {
    const found = run.story.findLast((m) => m.At >= trial.began && m.Kind === kind && matches(m));
    return found ? found.At - trial.began : null;
  };
  const ofOldLeader = ({ Hosts }) => Hosts[0] === trial.names.$1, ofSlot = ({ Text }) => /\bslot-0\b/.test(Text);
  trial.measured = {
    ...command(`measure ${trial.began}`).periods,
    steppedDown: when('follows', (m) => ofOldLeader(m) && ofSlot(m)),
    elected: when('leads', ofSlot),
    exited: when('exit', ofOldLeader),
  };
}

// check ends all faults, and with them an experiment that is under way.
function check() {
  stopWatching();
  endFaults();
}

// measureVerdict completes an experiment with a mistake.
function measureVerdict() {
  if (!trial || trial.lasted === null || trial.measured || !run.verdict) return;
  const { Lost, Unavailable } = run.verdict.Queues[''];
  const rejected = run.seen.Queues.reduce((sum, queue) => sum + queue.Rejected, 0);
  trial.measured = { lost: Lost, unavailable: Unavailable, held: run.verdict.Held, rejected };
}

// conclude returns the index of the answer that a trial has shown, or null, and the sentences about it.
function conclude({ number, answer: given, lasted, complete, measured, disturbed }, fates) {
  const e = EXPERIMENTS[number];
  let facts = 'No fault had taken effect yet.';
  if (e.mistake) facts = fates;
  else if (lasted > 0) facts = `In the ${seconds(lasted)} after the fault, ${e.told(measured)}`;
  if (!complete) {
    return { shown: null, judgement: 'You ended the experiment early, so it does not answer the question.', facts };
  }
  if (disturbed === 'during') {
    return { shown: null, judgement: 'You changed the faults, so this run does not answer the question.', facts };
  }
  const shown = e.shown(measured);
  if (shown === null) return { shown, judgement: 'This run does not answer the question. Try it again.', facts };
  if (shown !== e.usual) {
    const usually = `Most runs give the answer “${e.answers[e.usual]}”. Chance can change that.`;
    return { shown, judgement: `In this run: ${e.answers[shown]}.`, facts: `${facts} ${usually}` };
  }
  const judgement = given === shown ? 'You were right.' : `Not quite. The answer is “${e.answers[shown]}”.`;
  return { shown, judgement, facts, why: e.why };
}

function experimentList() {
  const ready = run.phase !== 'loading' && (run.phase !== 'starting' || run.text !== OWN_SCENARIO);
  return html`<h2>Experiments</h2><p class="soft">Predict what will happen, and then watch.</p>
    <ol class="list">${EXPERIMENTS.map(({ title }, i) => html`<li><button type="button" disabled=${!ready}
      @click=${() => begin(i)}>${title}</button></li>`)}</ol>`;
}

function experiments() {
  if (!trial) return experimentList();
  const e = EXPERIMENTS[trial.number], next = EXPERIMENTS[trial.number + 1], running = run.phase === 'running';
  const warmsUp = running && trial.answer === null && run.seen.Queues.some((queue) => queue.Slowest > CALM);
  const spoiled = trial.answer === null && (trial.disturbed !== '' || run.verdict !== null);
  const result = trial.measured && conclude(trial, run.verdict?.Messages);
  const lookOf = (i) => {
    if (i === result?.shown) return 'right';
    if (i !== trial.answer) return null;
    return result?.why ? 'wrong' : 'on';
  };
  return html`<h2>${e.title}</h2><p>${explained(e.question)}</p>
    <div class="answers">${e.answers.map((text, i) => html`<button type="button" class=${lookOf(i)}
      disabled=${trial.answer !== null || !running || warmsUp || spoiled}
      @click=${() => answer(i)}>${text}</button>`)}</div>
    ${warmsUp && !spoiled ? html`<p class="soft">The cluster is still starting.</p>` : ''}
    ${spoiled ? html`<p>This experiment needs a running cluster without other faults. <button type="button"
      @click=${() => restart({ experiment: trial.number + 1 })}>Open it in a new run</button></p>` : ''}
    <div aria-live="polite">
      ${trial.answer !== null && !result && running ? html`<p class="watch">${e.watch}</p>` : ''}
      ${result ? html`<p id="conclusion"><strong>${result.judgement}</strong> ${result.facts}</p>` : ''}
      ${result?.why ? html`<p id="why">${explained(result.why)}</p>` : ''}
      ${trial.disturbed === 'after' ? html`<p id="later" class="watch">You have added faults since then. Only the
        table and the verdict include them.</p>` : ''}</div>
    <div class="buttons"><button type="button" @click=${leave}>${result && running ? 'Fix it' : 'Leave'}</button>
      ${result && next ? html`<button type="button" class="main"
        @click=${() => begin(trial.number + 1)}>Next: ${next.title}</button>` : ''}</div>`;
}
