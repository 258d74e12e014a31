// A modal form. The browser keeps the focus inside it, and restores the focus afterwards.

import { h, show } from "./dom.js";
import { button, explain, notice } from "./widgets.js";

/** @import { Child } from "./dom.js" */

/**
 * @typedef {object} Options
 * @property {string} title
 * @property {Child} content
 * @property {string} action The label of the submit button.
 * @property {boolean} [isDestructive]
 * @property {AbortSignal} signal Closes the dialog.
 * @property {(closed: AbortSignal) => Promise<Child | void>} submit What it returns or throws is shown, and the
 *   dialog stays open.
 * @property {() => boolean} [hasChanges] Whether closing the dialog would lose what the user has typed.
 */

/**
 * The latest dialog that was closed with its view, although it had changes. It is not part of the document.
 *
 * @type {{ link: string, options: Options } | undefined}
 */
let draft;

export function forgetDraft() {
  draft = undefined;
}

/** Opens that dialog again if this is its view. @param {AbortSignal} signal */
export function resumeDraft(signal) {
  if (draft?.link !== location.hash) return;
  const { options } = draft;
  forgetDraft();
  openDialog({ ...options, signal });
}

/** @param {Options} options */
export function openDialog(options) {
  const { title, content, action, isDestructive, signal, submit, hasChanges } = options;
  if (signal.aborted) return;
  const link = location.hash;
  const problem = h("div.problem");
  const cancel = button("Cancel", close);
  cancel.autofocus = Boolean(isDestructive);
  const confirm = h("button", { class: `button ${isDestructive ? "danger" : "primary"}` }, action);
  const form = h("form", h("h2", title), content, problem, h("div.row.end", cancel, confirm));
  const dialog = h("dialog", { "aria-label": title, onclose: close }, form);
  const closed = new AbortController();

  function close() {
    dialog.close();
    dialog.remove();
    closed.abort();
  }
  function interrupt() {
    if (hasChanges?.()) draft = { link, options };
    close();
  }
  form.onsubmit = async (event) => {
    event.preventDefault();
    // A disabled button would lose the focus.
    if (confirm.ariaDisabled) return;
    confirm.ariaDisabled = "true";
    const outcome = await submit(closed.signal).catch((error) => notice("bad", explain(error)));
    confirm.ariaDisabled = null;
    if (outcome) return show(problem, outcome);
    // The view may have been left before the answer came, or because of it.
    if (draft?.options === options) forgetDraft();
    close();
  };
  // A second submit overrides a conflict, so a double click or a held key must not cause one.
  confirm.onclick = (event) => event.detail <= 1;
  form.onkeydown = (event) => {
    if (event.key !== "Enter") return;
    const isShortcut = event.ctrlKey || event.metaKey;
    if (event.repeat && (isShortcut || event.target === confirm)) event.preventDefault();
    else if (isShortcut) form.requestSubmit();
  };
  signal.addEventListener("abort", interrupt, { signal: closed.signal });
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} label @param {HTMLElement} control */
export const field = (label, control) => h("label.field", h("span", label), control);

/** A checkbox or a radio button with its label. @param {HTMLElement} control @param {...Child} label */
export const option = (control, ...label) => h("label.option.muted", control, h("span", ...label));
