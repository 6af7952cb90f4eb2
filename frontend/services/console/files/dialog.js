// Dialogs with a form.
import { html, render } from './page/template.js';
import { accepting } from './api.js';

export const confirmed = (name) => html`<p><label>Type <b>${name}</b> to continue <input name="confirm" autofocus autocomplete="off" spellcheck="false"></label></p>`;

// openForm shows a dialog. fields draws its content and gets a function that draws it again. ready says whether the form can be sent.
//
// run does the work. It gets the values of the form and a function report(text) that shows how far it is. When run is done, the dialog
// closes, and what run returned is shown, or called if it is a function. If run fails, the dialog says why, and stays. If the server
// wants a confirmation, the dialog asks for the name of the queue or the topic, and the user can send the form again.
//
// The user may close the dialog earlier. report returns false from then on, and run goes on unless it looks at that. The promise that
// openForm returns is kept when the dialog is closed.
export function openForm({ title, fields, submit, danger = false, wide = false, stops = false, ready = () => true, run }) {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  dialog.classList.toggle('wide', wide);
  dialog.setAttribute('aria-labelledby', 'dialog-title');
  const busyLabel = stops ? 'Stop' : 'Close'; // stops says that run ends early if the dialog is closed
  let busy = '', wrong = '', toType = '', hasOwnField = false;
  const valuesOf = () => Object.fromEntries(new FormData(dialog.querySelector('form')));
  const report = (text) => {
    busy = text;
    draw();
    return dialog.open;
  };
  const send = async (event) => {
    event.preventDefault();
    if (busy) return;
    wrong = '';
    report('Working…');
    try {
      const values = valuesOf();
      const done = await accepting(toType && values.confirm === toType ? toType : '', () => run(values, report));
      dialog.close();
      if (typeof done === 'function') done();
      else if (done) say(done);
    } catch (error) {
      if (dialog.open) wrong = error.message;
      else say(error.message);
      if (error.toType && !toType) hasOwnField = 'confirm' in valuesOf();
      toType = error.toType || toType;
    }
    report('');
    if (toType) dialog.querySelector('[name=confirm]').focus();
  };
  const draw = () => {
    render(dialog, html`<form @submit=${send} @input=${() => draw()}>
      <h2 id="dialog-title">${title}</h2>
      ${fields(draw)}${toType && !hasOwnField ? confirmed(toType) : ''}
      <p class="wrong" role="alert">${wrong}</p>
      <p class="buttons"><button type="button" @click=${() => dialog.close()}>${busy ? busyLabel : 'Cancel'}</button>
        <button class=${danger ? 'danger' : 'main'} disabled=${Boolean(busy) || !ready(dialog.querySelector('form') ? valuesOf() : {})}>${busy || submit}</button></p>
    </form>`);
  };
  draw();
  draw(); // ready() can read the form now
  dialog.showModal();
  return new Promise((closed) => {
    dialog.onclose = () => {
      dialog.remove();
      closed();
    };
  });
}

// say tells something that has been done, to those who see and to those who listen.
export function say(text) {
  const said = document.getElementById('said');
  said.textContent = text;
  said.className = 'said';
  clearTimeout(say.timer);
  say.timer = setTimeout(() => { said.className = 'unseen'; }, 4000 + 60 * text.length);
}
