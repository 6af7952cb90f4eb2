// An editor for names with values: the tags of a queue, or the attributes of a message.
import { html, each } from './page/template.js';
import { edited } from './edited.js';

// pairsEditor edits a copy of pairs, a list of { name, value, type }. Only those of a typed editor have a type. what is the word for
// one of them. Only what is edited of a value changes.
export function pairsEditor(what, pairs, typed = false) {
  let rows = pairs.map((pair, id) => ({ ...pair, id, before: pair.value })), next = rows.length;
  return {
    // pairs returns those that have a name.
    pairs: () => rows.filter((row) => row.name.trim())
      .map(({ name, value, type, before }) => ({ name: name.trim(), value: edited(before, value), type })),
    draw: (draw) => html`<fieldset class="editor"><legend>${what}s</legend>
      ${each(rows, (row) => row.id, (row) => html`<div class=${typed ? 'typed' : ''}>
        <input aria-label=${`Name of the ${what}`} placeholder="Name" .value=${row.name} @input=${(event) => { row.name = event.target.value; }} spellcheck="false" autocomplete="off">
        ${typed ? html`<input aria-label=${`Type of ${row.name}`} list="types" .value=${row.type} @input=${(event) => { row.type = event.target.value; }} spellcheck="false" autocomplete="off">` : ''}
        <textarea aria-label=${`Value of ${row.name}`} placeholder=${isBinary(row) ? 'Value, in Base64' : 'Value'} rows="1" .value=${row.value} @input=${(event) => { row.value = event.target.value; }} spellcheck="false"></textarea>
        <button type="button" aria-label=${`Remove ${row.name}`} @click=${() => { rows = rows.filter((other) => other !== row); draw(); }}>×</button></div>`)}
      <button type="button" @click=${(event) => {
        rows = [...rows, { id: next++, name: '', value: '', before: '', type: 'String' }];
        draw();
        event.target.previousElementSibling.querySelector('input').focus();
      }}>Add</button>
      ${typed ? html`<datalist id="types"><option value="String"></option><option value="Number"></option><option value="Binary"></option></datalist>` : ''}</fieldset>`,
  };
}

const isBinary = ({ type }) => /^Binary(\.|$)/.test(type ?? '');

// attributesOf returns message attributes as SendMessage takes them, and pairsOf returns them for the editor.
export const attributesOf = (pairs) => Object.fromEntries(pairs.map((pair) => [pair.name, { DataType: pair.type.trim(), [isBinary(pair) ? 'BinaryValue' : 'StringValue']: pair.value }]));
export const pairsOf = (attributes) => Object.entries(attributes).map(([name, a]) => ({ name, type: a.DataType, value: a.StringValue ?? a.BinaryValue ?? '' }));
