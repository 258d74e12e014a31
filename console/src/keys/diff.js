// Shows the difference between two values, line by line.

import { escapeValue, isPlain, readable } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { cut, plural } from "../lib/format.js";
import { indent, isJson } from "./value.js";

/** Above this product of the line counts, all lines between the first and the last change count as changed. */
const CELLS_MAX = 4_000_000;
const CONTEXT_LINES = 3;
const LINES_SHOWN_MAX = 1000;
const LINE_LENGTH_MAX = 2000;

/** @typedef {{ kind: "same" | "removed" | "added", text: string }} Line */

/** @param {Line["kind"]} kind @param {string[]} texts @returns {Line[]} */
const lines = (kind, texts) => texts.map((text) => ({ kind, text }));

/** Aligns on a longest common subsequence. @param {string[]} a @param {string[]} b */
function align(a, b) {
  /** @type {Line[]} */
  const result = [];
  let [i, j] = [0, 0];
  if (a.length * b.length <= CELLS_MAX) {
    const width = b.length + 1;
    const common = new Uint16Array((a.length + 1) * width);
    for (let x = a.length - 1; x >= 0; x--) {
      for (let y = b.length - 1; y >= 0; y--) {
        const at = x * width + y;
        common[at] = a[x] === b[y] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
      }
    }
    while (i < a.length && j < b.length) {
      const at = i * width + j;
      if (a[i] === b[j]) {
        result.push({ kind: "same", text: a[i++] });
        j++;
      } else if (common[at + width] >= common[at + 1]) result.push({ kind: "removed", text: a[i++] });
      else result.push({ kind: "added", text: b[j++] });
    }
  }
  return result.concat(lines("removed", a.slice(i)), lines("added", b.slice(j)));
}

/** @param {string[]} a @param {string[]} b */
function compare(a, b) {
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const middle = align(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  return lines("same", a.slice(0, head)).concat(middle, lines("same", a.slice(a.length - tail)));
}

/** JSON is indented first, unless only its white space differs. @param {Bytes} before @param {Bytes} after */
export function diffView(before, after) {
  if (before === after) return h("p.diff.gap", before ? "The value is unchanged." : "The value is empty.");
  let values = [before, after];
  if (values.every((value) => !value || isJson(value)) && indent(before) !== indent(after)) values = values.map(indent);
  const toText = values.every(isPlain) ? readable : escapeValue;
  const [a, b] = values.map((value) => (value ? toText(value).split("\n") : []));
  const all = compare(a, b);

  /** @type {import("../lib/dom.js").Leaf[]} */
  const rows = [];
  let next = 0;
  /** @param {number} length */
  const gap = (length) => length > 0 && h("div.gap", `${plural(length, "line")} not shown`);
  for (let index = 0; index < all.length && rows.length < LINES_SHOWN_MAX; index++) {
    const around = all.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    if (around.every(({ kind }) => kind === "same")) continue;
    const { kind, text } = all[index];
    if (index > next) rows.push(gap(index - next));
    rows.push(h({ same: "div", removed: "del", added: "ins" }[kind], cut(text, LINE_LENGTH_MAX)));
    next = index + 1;
  }
  return h("div.diff", { tabindex: 0 }, rows, gap(all.length - next));
}
