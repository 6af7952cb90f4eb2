// The address of the page says what it runs:
//
//   ?experiment=NUMBER   the playground's own cluster, with an experiment open. The first has the number 1
//   ?length=BYTES#TEXT   a scenario in the text format. The length, if it is there, reveals a link that was cut short
//   &mistake=NAME        the product with a mistake that an experiment has

const LIKE = 'like playground\n';
const OWN_SCENARIO = `${LIKE}1h end\n`; // no run is longer, so this one waits for the reader
const CUT_SHORT = 'This link is incomplete. It may have been cut short when it was copied. Ask for the whole link.';

const bytesOf = (text) => new TextEncoder().encode(text).length;

// readAddress returns the scenario, the mistake and the index of the experiment that an address names.
// It throws an error that tells the reader what is wrong with it.
function readAddress(address) {
  const { searchParams, hash } = new URL(address);
  let text;
  try {
    text = decodeURIComponent(hash.slice(1));
  } catch (cause) {
    throw new Error(CUT_SHORT, { cause });
  }
  const length = searchParams.get('length');
  if (length !== null && (!text || Number(length) > bytesOf(text))) throw new Error(CUT_SHORT);
  text = text.replace(/^\ufeff/, '').replaceAll('\r\n', '\n');

  let experiment = null;
  if (searchParams.has('experiment') && !text) {
    experiment = Number(searchParams.get('experiment')) - 1;
    if (!EXPERIMENTS[experiment]) throw new Error(`The experiments have the numbers 1 to ${EXPERIMENTS.length}.`);
  }
  const mistake = searchParams.get('mistake') ?? EXPERIMENTS[experiment]?.mistake ?? '';
  if (searchParams.has('mistake') && !EXPERIMENTS.some((e) => e.mistake === mistake)) {
    throw new Error(`This page has no mistake "${mistake}". The link may have been cut short.`);
  }
  return { text: text || OWN_SCENARIO, mistake, experiment };
}

// linkTo returns the address of a run of a scenario.
function linkTo(text, mistake) {
  const link = new URL(location.href);
  link.search = String(new URLSearchParams({ length: String(bytesOf(text)), ...(mistake && { mistake }) }));
  link.hash = encodeURIComponent(text);
  return link.href;
}

// setAddress adds an address to the browser's history, unless the page has it already. It keeps the projector mode.
function setAddress(address) {
  const link = new URL(address, location.href);
  if (scale() > 1) link.searchParams.set('large', '');
  if (link.href !== location.href) history.pushState(null, '', link);
}

// visit loads the page again with another address.
function visit(address) {
  setAddress(address); // a browser would not load the page if only the fragment differs
  location.reload();
}

// ownAddress returns an address of the playground's own cluster.
function ownAddress(parameters) {
  const link = new URL(location.href);
  link.search = String(new URLSearchParams(parameters));
  link.hash = '';
  return link.href;
}

const restart = (parameters = {}) => visit(ownAddress(parameters));
