// What an edit leaves alone. Text areas turn all ends of lines into "\n", and HL7 for one needs "\r".
const end = /\r\n?|\n/g;

// edited returns a text as it was edited in a text area: lines that were there before end as they did, and new ones like
// the line before.
export function edited(before, now) {
  const ends = before.match(end) ?? [], old = before.split(end), lines = now.split(end);
  const grown = lines.length - old.length;
  let first = 0, last = 0; // how many lines at both sides are the same
  while (first < old.length && old[first] === lines[first]) first++;
  while (last < Math.min(old.length, lines.length) - first && old.at(-1 - last) === lines.at(-1 - last)) last++;
  const places = new Map(); // of the lines between, the last first
  for (let i = old.length - last - 1; grown && i >= first; i--) {
    if (!places.has(old[i])) places.set(old[i], []);
    places.get(old[i]).push(i);
  }
  let from = first;
  const find = (line) => {
    const same = places.get(line) ?? [];
    while (same.at(-1) < from) same.pop();
    if (same.length) from = same.at(-1) + 1;
    return same.pop();
  };
  const text = [lines[0]];
  for (let i = 0, as = ends[0] ?? '\n'; i < lines.length - 1; i++) {
    const place = i < first ? i : i >= lines.length - last - 1 || !grown ? i - grown : find(lines[i]);
    const next = ends[place] ?? as;
    if (next !== '\n' || as !== '\r' || lines[i]) as = next; // otherwise two ends would become one, "\r\n"
    text.push(as, lines[i + 1]);
  }
  return text.join('');
}
