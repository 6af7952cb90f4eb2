// A small template helper. html`<p class=${name}>${text}</p>` describes a part of a page, and render() draws it. Drawing it again
// changes only what differs from the last time, so a page can draw everything anew each second.
//
//   ${value} in text         a text, a template, a list of templates, or nothing (null, undefined, false)
//   name=${value}            an attribute; true is an empty one, and false, null and undefined are none
//   .name=${value}           a property of the element
//   @name=${function}        what listens to an event
//   ${each(items, key, row)} a list whose elements stay with their items when the order changes
//
// A value is never parsed as markup, whatever it contains. Each row of a list must be one element. If two rows have the same key, the
// second one is known by its place behind the first.

const MARK = 'hole-';
const prepared = new WeakMap(); // what prepare() returned, by the strings of a template

export const html = (strings, ...values) => ({ strings, values, svg: false });
// svg is html for parts of a picture, which need the namespace of SVG.
export const svg = (strings, ...values) => ({ strings, values, svg: true });
export const each = (items, key, row) => ({ keys: items.map(key), rows: items.map(row) });

export function render(container, template) {
  container.place ??= newPlace(container.appendChild(new Comment()));
  const focused = document.activeElement;
  fill(container.place, template);
  if (focused !== document.activeElement && focused?.isConnected) focused.focus(); // moving an element takes its focus away
}

// prepare parses a template once. Each hole is an attribute, or a comment before which its content goes. The beginning of a comment
// is put together here, because it must not stand in a script that is part of a page.
function prepare({ strings, svg: picture }) {
  const parsed = document.createElement('template');
  const text = strings.reduce((before, after, i) => `${before}${/<[^<>]*=$/.test(before) ? `"${MARK}${i}"` : `<!${'--'}${MARK}${i}-->`}${after}`);
  parsed.innerHTML = picture ? `<svg>${text}</svg>` : text;
  if (picture) parsed.content.replaceChildren(...parsed.content.firstChild.childNodes);
  const holes = [];
  walk(parsed.content, (node, at) => {
    if (node.nodeType === Node.COMMENT_NODE && node.data.startsWith(MARK)) holes.push({ at });
    for (const { name, value } of [...node.attributes ?? []]) {
      if (!value.startsWith(MARK)) continue;
      holes.push({ at, name });
      node.removeAttribute(name);
    }
  });
  return { content: parsed.content, holes };
}

function walk(root, visit) {
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_ELEMENT | NodeFilter.SHOW_COMMENT);
  for (let at = 0; walker.nextNode(); at++) visit(walker.currentNode, at);
}

// create returns a copy of a template that can be filled.
function create(template) {
  if (!prepared.has(template.strings)) prepared.set(template.strings, prepare(template));
  const { content, holes } = prepared.get(template.strings);
  const copy = document.importNode(content, true), nodes = [];
  walk(copy, (node) => nodes.push(node));
  return {
    strings: template.strings, copy, root: copy.firstElementChild, values: [],
    holes: holes.map(({ at, name }) => (name ? { element: nodes[at], name } : newPlace(nodes[at]))),
  };
}

function update(instance, values) {
  instance.holes.forEach((hole, i) => {
    if (!hole.name) fill(hole, values[i]);
    else if (values[i] !== instance.values[i]) setAttribute(hole, values[i]);
  });
  instance.values = values;
}

function setAttribute({ element, name }, value) {
  if (name[0] === '@') element[`on${name.slice(1)}`] = value;
  else if (name[0] === '.') element[name.slice(1)] = value;
  else if (value === false || value === null || value === undefined) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? '' : value);
}

// A place is what lies between two comments. It has a text, an instance of a template, or rows.
function newPlace(end) {
  const start = new Comment();
  end.before(start);
  return { start, end };
}

function clear(place) {
  while (place.start.nextSibling !== place.end) place.start.nextSibling.remove();
  place.text = place.instance = place.rows = null;
}

// Characters that turn the direction of the text behind them are shown, and have no effect: a tag could look like another.
const turning = /[\u202a-\u202e\u2066-\u2069]/g, escaped = (character) => `\\u${character.charCodeAt(0).toString(16)}`;

function fill(place, value) {
  if (Array.isArray(value)) value = each(value.filter(Boolean), (_, i) => i, (row) => row);
  if (value?.rows) {
    fillRows(place, value);
  } else if (value?.strings) {
    if (place.instance?.strings !== value.strings) {
      clear(place);
      place.instance = create(value);
      update(place.instance, value.values);
      place.end.before(place.instance.copy);
    } else update(place.instance, value.values);
  } else {
    const text = value === false || value === null || value === undefined ? '' : String(value).replace(turning, escaped);
    if (!place.text) {
      clear(place);
      place.end.before(place.text = new Text(text));
    } else if (place.text.data !== text) place.text.data = text;
  }
}

function fillRows(place, { rows, keys }) {
  if (!place.rows) {
    clear(place);
    place.rows = new Map();
  }
  const before = place.rows, wanted = new Set();
  keys = keys.map((key) => {
    while (wanted.has(key)) key = `${key}+`;
    wanted.add(key);
    return key;
  });
  for (const [key, { root }] of before) if (!wanted.has(key)) root.remove();
  place.rows = new Map();
  let next = place.start.nextSibling;
  rows.forEach((row, i) => {
    let instance = before.get(keys[i]);
    if (instance?.strings !== row.strings) {
      if (next === instance?.root) next = next.nextSibling;
      instance?.root.remove();
      instance = create(row);
    }
    update(instance, row.values);
    if (instance.root === next) next = next.nextSibling;
    else next.before(instance.root);
    place.rows.set(keys[i], instance);
  });
}
