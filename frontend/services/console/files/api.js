// The console's server: watch() a resource, load() it once, or act() on the system.

const base = '/console/api/';
const AGAIN = 2000; // how long to wait after trouble
const SILENCE = 20000; // the server says something each second, or every few if it is busy
const PATIENCE = 30000; // for one answer
const silent = 'The console server is not responding. The page retries every few seconds.';

// watch calls take with what a resource shows, whenever that changes, until the returned function is called. It calls fail with an
// error if the server has trouble or does not answer. No request is sent while the page is hidden.
export function watch(path, take, fail) {
  let stream = null, timer = 0, turn = 0, ended = false;
  const stop = () => {
    turn++;
    stream?.close();
    stream = null;
    clearTimeout(timer);
  };
  // A connection may die without a word: a machine slept, or the host has lost its power.
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      fail(new Refusal({ message: silent, code: 'NoAnswer' }));
      broken();
    }, SILENCE);
  };
  const start = () => {
    stop();
    if (document.hidden || ended) return;
    stream = new EventSource(base + path);
    stream.onmessage = (event) => { heard(); take(JSON.parse(event.data)); };
    stream.addEventListener('same', heard);
    stream.addEventListener('trouble', (event) => { heard(); fail(new Refusal(JSON.parse(event.data))); });
    stream.onerror = broken;
    heard();
  };
  const broken = async () => { // a stream does not say why it ended
    stop();
    const mine = turn;
    let tell = () => {};
    try {
      const answer = await load(path);
      tell = () => take(answer);
    } catch (error) {
      tell = () => fail(error);
    }
    if (mine !== turn || ended) return; // something newer has begun
    timer = setTimeout(start, AGAIN);
    tell();
  };
  document.addEventListener('visibilitychange', start);
  start();
  return () => {
    ended = true;
    document.removeEventListener('visibilitychange', start);
    stop();
  };
}

// Refusal is an error that the server has explained.
export class Refusal extends Error {
  constructor({ message, code, name = '' }, status = 0) {
    super(message);
    this.toType = name; // is set if the server executes the action only after a person has typed this name
    this.code = code;
    this.status = status;
  }
}

// load returns what a resource shows now.
export const load = (path) => ask(base + path, {}, silent);

let accepted = '';

// accepting calls run. Meanwhile, actions tell the server that a person has read their consequences for a queue or a topic.
export async function accepting(name, run) {
  accepted = name;
  try {
    return await run();
  } finally {
    accepted = '';
  }
}

// act carries out an action, such as SendMessage, with a request as in the SQS API, or a form for SNS. account is the owner of the
// queue, if that is not the visitor's own. confirm is the name of what is to be purged or deleted, as a person has typed it.
export function act(action, request, { account = '', confirm = '', headers = {} } = {}) {
  return ask(`${base}${action}${account && `?${new URLSearchParams({ account })}`}`, {
    method: 'POST', body: typeof request === 'string' ? request : JSON.stringify(request), headers: { 'Chasqui-Accept': accepted, ...headers, 'Content-Type': 'application/json', 'Chasqui-Console': '1', ...(confirm && { 'Chasqui-Confirm': confirm }) },
  }, 'There was no response, so the action may or may not have been carried out. Check before you try again.');
}

// ifUnchanged returns the options of act for a change that the server refuses if an attribute is no longer as the page has read it.
export const ifUnchanged = ({ account, digests = {} }, name) => ({ account, headers: { 'Chasqui-If-Unchanged': `${name}=${digests[name] ?? ''}` } });
export const isConflict = (error) => error.code === 'PreconditionFailed';

// onConflict returns a handler of errors that explains such a refusal.
export const onConflict = (what) => (error) => {
  throw isConflict(error) ? new Error(`Not saved: ${what} was changed after this dialog opened. Close the dialog to see the change, then try again.`) : error;
};

// ask returns the answer to a request. unanswered is what to say if there is none.
async function ask(url, options, unanswered) {
  let response, text;
  try {
    response = await fetch(url, { ...options, signal: AbortSignal.timeout(PATIENCE) });
    text = await response.text();
  } catch {
    throw new Refusal({ message: unanswered, code: 'NoAnswer' });
  }
  let answer = {};
  try {
    answer = text ? JSON.parse(text) : {};
  } catch {
    answer = { message: text.trim() };
  }
  if (response.ok) return answer;
  const message = answer.message || answer.Message; // SQS spells it so if a permission is missing
  throw new Refusal({ message: message || `The console server responded with status ${response.status}.`, code: answer.code || (answer.__type ?? '').split('#').pop(), name: answer.name }, response.status);
}
