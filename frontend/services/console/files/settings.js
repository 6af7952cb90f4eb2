// All settings of a queue, and its policy.
import { html } from './page/template.js';
import { act, ifUnchanged, onConflict } from './api.js';
import { openForm } from './dialog.js';
import { indented } from './message.js';
import { many, setting, size } from './words.js';
import { may } from './permissions.js';

const units = { seconds: setting, bytes: size };

const table = (rows) => html`<dl class="pairs settings">${rows.map(({ name, value, unit, help }) => html`<div>
  <dt>${name}</dt><dd>${value ? html`<code>${value}</code>` : html`<span class="soft">not set</span>`}
    ${units[unit] && Number(value) ? `(${units[unit](Number(value))})` : ''}<small>${help}</small></dd></div>`)}</dl>`;

export function allSettings({ settings }) {
  const rows = settings.filter((s) => s.name !== 'Policy'), defaults = rows.filter((s) => s.default);
  return html`<section><h2>Attributes</h2>${table(rows.filter((s) => !s.default))}
    <details><summary>${many(defaults.length, 'attribute')} with default values</summary>${table(defaults)}</details>
  </section>`;
}

export function policySection(queue) {
  const text = indented(queue.attributes.Policy ?? '');
  return html`<section><h2>Policy</h2>${text ? html`<pre class="content" tabindex="0">${text}</pre>`
    : html`<p class="soft">None. A policy lets topics and other accounts use the queue.</p>`}
    ${may(queue, 'SetQueueAttributes') ? html`<p><button @click=${() => editPolicy(queue, text)}>Edit the policy…</button></p>` : ''}</section>`;
}

function editPolicy(queue, before) {
  openForm({
    title: `Policy of ${queue.name}`, submit: 'Save', wide: true,
    fields: () => html`<p><label>Policy in JSON
      <textarea name="text" rows="18" autofocus spellcheck="false" .value=${before}></textarea></label>
      <small>Leave this empty to remove the policy. The queue's ARN is <code>${queue.attributes.QueueArn}</code>.</small></p>`,
    async run({ text }) {
      if (text === before) return 'Nothing was changed.';
      const Policy = compact(text.trim());
      await act('SetQueueAttributes', { QueueUrl: queue.url, Attributes: { Policy } }, ifUnchanged(queue, 'Policy'))
        .catch(onConflict('the policy'));
      return Policy ? 'Saved.' : 'The policy was removed.';
    },
  });
}

// compact removes the indentation, which would count against the size limit of a policy.
function compact(text) {
  try {
    if (text) JSON.parse(text);
  } catch (error) {
    throw new Error(`The policy is not valid JSON: ${error.message}`);
  }
  return text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1');
}
