// Shows one removed or added line of a difference, with marks where it differs from its counterpart.
// Nothing that differs is invisible, and what is folded can be unfolded.

import { visible } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { compare } from "./compare.js";

/** A longer line is compared by characters instead of words, and its long runs are folded. */
export const LINE_LENGTH_MAX = 200;
export const CONTEXT_CHARACTERS = 40;
const MARK_LENGTH_MAX = 2000;
/** This bounds the time for each of many lines. Beyond it, one mark covers all differences of the line. */
const EDITS_MAX = 100;

/** @typedef {{ isMarked: boolean, text: string }} Run */

/** @param {string} text @param {string} other @returns {Run[]} */
function runsOf(text, other) {
  const isLong = Math.max(text.length, other.length) > LINE_LENGTH_MAX;
  const [a, b] = [text, other].map((line) => (isLong ? [...line] : (line.match(/[\p{L}\p{N}]+|./gsu) ?? [])));
  const shortest = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shortest && a[head] === b[head]) head++;
  while (head + tail < shortest && a.at(-1 - tail) === b.at(-1 - tail)) tail++;

  const runs = [{ isMarked: false, text: a.slice(0, head).join("") }];
  const middle = compare(a.slice(head, a.length - tail), b.slice(head, b.length - tail), EDITS_MAX);
  for (const { kind, text } of [...middle, { kind: "same", text: a.slice(a.length - tail).join("") }]) {
    // What only the other line has gives an empty mark, which keeps its surroundings unfolded.
    const [isMarked, own] = [kind !== "same", kind === "added" ? "" : text];
    const last = runs[runs.length - 1];
    if (last.isMarked === isMarked) last.text += own;
    else runs.push({ isMarked, text: own });
  }
  return runs;
}

/** White space gets a pattern, and other invisible characters outside emoji get escapes. @param {string} text */
const revealed = (text) =>
  text.split(/( +|\t+|\n|\p{RGI_Emoji})/v).flatMap((piece, index) => {
    if (index % 2 === 0) return visible(piece) || [];
    if (piece === "\n") return h("span.line-break", "↵ final line break");
    return /^[ \t]/.test(piece) ? h(`span.${piece[0] === " " ? "spaces" : "tab-stops"}`, piece) : piece;
  });

/**
 * Replaces the middle of a long text by a button that shows more of it.
 *
 * @param {string} text @param {number} kept The length at each end that is shown.
 * @param {(text: string) => import("../lib/dom.js").Child} draw
 * @returns {HTMLElement}
 */
export function folded(text, kept, draw = (text) => text) {
  if (text.length <= 3 * kept) return h("span", draw(text));
  const [start, end] = [kept, text.length - kept].map((cut) => (/[\udc00-\udfff]/.test(text[cut]) ? cut + 1 : cut));
  const onclick = () => more.replaceWith(folded(text.slice(start, end), Math.max(MARK_LENGTH_MAX, 2 * kept), draw));
  /** @type {HTMLElement} */
  const more = h("button.fold", { type: "button", onclick }, `… ${plural(end - start, "more character")} …`);
  return h("span", draw(text.slice(0, start)), more, draw(text.slice(end)));
}

/** @param {string} text @param {string} [other] The line that it replaces, or that replaces it. */
export function changedLine(text, other) {
  if (other === undefined) {
    const body = text.trimEnd();
    return [folded(body, MARK_LENGTH_MAX / 2), folded(text.slice(body.length), CONTEXT_CHARACTERS, revealed)];
  }
  const context = text.length > LINE_LENGTH_MAX ? CONTEXT_CHARACTERS : LINE_LENGTH_MAX;
  return runsOf(text, other).map(({ isMarked, text }) =>
    isMarked ? h("mark", folded(text, MARK_LENGTH_MAX / 2, revealed)) : folded(text, context),
  );
}
