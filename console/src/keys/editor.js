// A text field for any bytes. It never changes a line that the user has not touched.

import { escapeValue, parseEscaped, toText, toUtf8 } from "../lib/bytes.js";
import { field, option } from "../lib/dialog.js";
import { h, show } from "../lib/dom.js";
import { explain, notice } from "../lib/widgets.js";
import { compare } from "./compare.js";

const NOT_TEXT = "The value is not plain text, so it needs escapes.";

/**
 * Restores the line ends, all of which a text field turns into LF. A new or changed line ends as the old line that it
 * replaces or follows.
 *
 * @param {string} edited @param {string} original
 */
function withLineEnds(edited, original) {
  if (!original.includes("\r\n")) return edited;
  const ends = original.match(/\r?\n/g) ?? [];
  let passed = 0;
  const parts = compare(original.split(/\r?\n/), edited.split("\n")).map(({ kind, text }) => {
    if (kind !== "added") passed++;
    return { kind, text, end: ends[Math.max(0, passed - 1)] ?? ends.at(-1) };
  });
  // A line that was moved, or that is among very many changes, appears as removed and added.
  const removed = Map.groupBy(parts.filter(({ kind }) => kind === "removed").reverse(), ({ text }) => text);
  const lines = parts.filter(({ kind }) => kind !== "removed");
  const pieces = lines.flatMap(({ kind, text, end }) => [
    text,
    (kind === "added" && removed.get(text)?.pop()?.end) || end,
  ]);
  return pieces.slice(0, -1).join("");
}

/** Text opens as it is, and other values with escapes. @param {Bytes} value */
export function valueEditor(value, hasFocus = true) {
  const area = h("textarea", { rows: 12, spellcheck: "false", autofocus: hasFocus });
  const escapes = h("input", { type: "checkbox", onchange: onToggle });
  const hint = h("div.problem");
  /** The text that was put into the field, with its line ends. Absent with escapes. @type {string | undefined} */
  let original;

  const read = () => (original === undefined ? parseEscaped(area.value) : toUtf8(withLineEnds(area.value, original)));

  /** @param {Bytes} bytes @param {boolean} wantsEscapes */
  function write(bytes, wantsEscapes) {
    original = wantsEscapes ? undefined : toText(bytes);
    escapes.checked = original === undefined;
    area.value = original ?? escapeValue(bytes);
    area.setSelectionRange(0, 0);
    show(hint, escapes.checked && !wantsEscapes && notice("info", NOT_TEXT));
  }

  function onToggle() {
    try {
      write(read(), escapes.checked);
    } catch (error) {
      escapes.checked = true;
      show(hint, notice("bad", explain(error)));
    }
  }

  function hasChanges() {
    try {
      return read() !== value;
    } catch {
      // Only the user can have typed an unknown escape.
      return true;
    }
  }

  write(value, false);
  const choice = option(escapes, "Use escapes: \\xHH for a byte, \\r, and \\\\ for a backslash");
  return { content: [field("Value", area), choice, hint], read, hasChanges };
}
