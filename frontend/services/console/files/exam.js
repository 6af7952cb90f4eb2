// What the consumers met so far in "chasqui exam".
import { html } from './page/template.js';

export function examPage() {
  return {
    title: 'Exam',
    resource: () => 'exam',
    draw: (data) => html`<h1>Exam</h1><pre class="content" tabindex="0">${data ? data.report.trim() || 'No consumer has connected yet.' : ''}</pre>`,
  };
}
