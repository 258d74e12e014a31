// A modal form. The browser keeps the focus inside it, and restores the focus afterwards.

import { h, show } from "./dom.js";
import { button, explain, notice } from "./widgets.js";

/** @import { Child } from "./dom.js" */

/**
 * @typedef {object} Options
 * @property {string} title
 * @property {Child} content
 * @property {string} [action] The label of the submit button. A dialog without one only informs.
 * @property {boolean} [isDestructive]
 * @property {AbortSignal} signal Closes the dialog.
 * @property {(closed: AbortSignal) => Promise<Child | void>} [submit] What it returns or throws is shown, and the
 *   dialog stays open.
 * @property {() => boolean} [hasChanges] Whether closing the dialog would lose what the user has typed.
 * @property {() => void} [onCancel] Called after the user has closed the dialog without its action.
 */

/**
 * The latest dialog that was closed with its view, although it had changes. It is not part of the document.
 * Its problem is kept too, because the next submit may override that.
 *
 * @type {{ link: string, options: Options, problem: HTMLElement } | undefined}
 */
let draft;

export function forgetDraft() {
  draft = undefined;
}

/** Opens that dialog again if this is its view. @param {AbortSignal} signal */
export function resumeDraft(signal) {
  if (draft?.link !== location.hash) return;
  const { options, problem } = draft;
  forgetDraft();
  openDialog({ ...options, signal }, problem);
}

/** @param {Options} options @param {HTMLElement} problem */
export function openDialog(options, problem = h("div.problem")) {
  const { title, content, action, isDestructive, signal, submit, hasChanges, onCancel } = options;
  if (signal.aborted) return;
  const link = location.hash;
  const question = h("div.problem");
  const cancel = button(action ? "Cancel" : "Close", discard);
  cancel.autofocus = Boolean(isDestructive);
  const confirm = h("button", { class: `button ${isDestructive ? "danger" : "primary"}` }, action);
  const form = h("form", h("h2", title), content, problem, question, h("div.row.end", cancel, action && confirm));
  const dialog = h("dialog", { "aria-label": title, onclose: interrupt }, form);
  const closed = new AbortController();

  function close() {
    dialog.close();
    dialog.remove();
    closed.abort();
  }
  function discard() {
    close();
    onCancel?.();
  }
  function interrupt() {
    if (closed.signal.aborted) return;
    if (hasChanges?.()) draft = { link, options, problem };
    close();
  }
  /** @param {Event} event */
  function dismiss(event) {
    event.preventDefault();
    if (!hasChanges?.()) return discard();
    const keep = button("Keep editing", () => {
      show(question);
      form.querySelector("textarea")?.focus();
    });
    show(
      question,
      notice("warn", h("div.row", "Your changes are not saved.", keep, button("Discard", discard, "caution"))),
    );
    keep.focus();
  }
  // A browser lets a page refuse only the first of several requests to close, so the key itself is handled too.
  dialog.onkeydown = (event) => {
    if (event.key === "Escape" && !event.isComposing) dismiss(event);
  };
  dialog.oncancel = (event) => {
    // The same event of a file chooser bubbles.
    if (event.target === dialog) dismiss(event);
  };
  addEventListener("beforeunload", (event) => hasChanges?.() && event.preventDefault(), { signal: closed.signal });
  form.onsubmit = async (event) => {
    event.preventDefault();
    show(question);
    // A disabled button would lose the focus.
    if (confirm.ariaDisabled) return;
    confirm.ariaDisabled = "true";
    const outcome = await submit?.(closed.signal).catch((error) => notice("bad", explain(error)));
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
