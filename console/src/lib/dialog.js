// A modal form. The browser keeps the focus inside it, closes it on Escape, and then restores the focus.

import { h, show } from "./dom.js";
import { button, explain, notice } from "./widgets.js";

/** @import { Child } from "./dom.js" */

/**
 * @param {object} options
 * @param {string} options.title
 * @param {Child} options.content
 * @param {string} options.action The label of the submit button.
 * @param {boolean} [options.isDestructive]
 * @param {AbortSignal} options.signal Closes the dialog.
 * @param {(closed: AbortSignal) => Promise<Child | void>} options.submit What it returns or throws is shown, and the
 *   dialog stays open.
 */
export function openDialog({ title, content, action, isDestructive, signal, submit }) {
  if (signal.aborted) return;
  const problem = h("div.problem");
  const cancel = button("Cancel", () => dialog.close());
  cancel.autofocus = Boolean(isDestructive);
  const confirm = h("button", { class: `button ${isDestructive ? "danger" : "primary"}` }, action);
  const form = h("form", h("h2", title), content, problem, h("div.row.end", cancel, confirm));
  const dialog = h("dialog", { "aria-label": title }, form);

  const closed = new AbortController();
  dialog.onclose = () => {
    closed.abort();
    dialog.remove();
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    // A disabled button would lose the focus.
    if (confirm.ariaDisabled) return;
    confirm.ariaDisabled = "true";
    const outcome = await submit(closed.signal).catch((error) => notice("bad", explain(error)));
    confirm.ariaDisabled = null;
    if (outcome) show(problem, outcome);
    else dialog.close();
  };
  // A second submit overrides a conflict, so a double click or a held key must not cause one.
  confirm.onclick = (event) => event.detail <= 1;
  form.onkeydown = (event) => {
    if (event.key !== "Enter") return;
    const isShortcut = event.ctrlKey || event.metaKey;
    if (event.repeat && (isShortcut || event.target === confirm)) event.preventDefault();
    else if (isShortcut) form.requestSubmit();
  };
  signal.addEventListener("abort", () => dialog.close());
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} label @param {HTMLElement} control */
export const field = (label, control) => h("label.field", h("span", label), control);

/** A checkbox or a radio button with its label. @param {HTMLElement} control @param {...Child} label */
export const option = (control, ...label) => h("label.option.muted", control, h("span", ...label));
