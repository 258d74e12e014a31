// Shows the difference between two values, line by line.

import { escapeValue, isPlain, readable } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { cut, plural } from "../lib/format.js";
import { mayBeObject, objectView } from "./kubernetes.js";
import { indent, isJson } from "./value.js";

/** With more removed and added lines than this, all lines count as changed. */
const EDITS_MAX = 1000;
const CONTEXT_LINES = 3;
const LINES_SHOWN_MAX = 1000;
const CONTEXT_CHARACTERS = 40;
const LINE_LENGTH_MAX = 2000;

/** @typedef {{ kind: "same" | "removed" | "added", text: string }} Line */
/** One edit, then the equal lines from `start` to `end` of the old value. */
/** @typedef {{ previous?: Path, edit: Line[], start: number, end: number }} Path */

/** @param {Line["kind"]} kind @param {string[]} texts @returns {Line[]} */
const lines = (kind, texts) => texts.map((text) => ({ kind, text }));

/**
 * The greedy algorithm of Myers, "An O(ND) Difference Algorithm and Its Variations", section 3.
 *
 * @param {string[]} a @param {string[]} b
 */
export function compare(a, b) {
  /** The path that gets furthest on each diagonal `x - y`. @type {Map<number, Path>} */
  const furthest = new Map();
  for (let edits = 0; edits <= EDITS_MAX; edits++) {
    for (let diagonal = -edits; diagonal <= edits; diagonal += 2) {
      const [left, above] = [furthest.get(diagonal - 1), furthest.get(diagonal + 1)];
      const isRemoval = left && (!above || left.end >= above.end);
      const previous = isRemoval ? left : above;
      const start = isRemoval ? left.end + 1 : (above?.end ?? 0);
      let end = start;
      while (end < a.length && a[end] === b[end - diagonal]) end++;
      const edit = isRemoval
        ? lines("removed", [a[start - 1]])
        : above
          ? lines("added", [b[start - diagonal - 1]])
          : [];
      const path = { previous, edit, start, end };
      if (end >= a.length && end - diagonal >= b.length) return linesOf(path, a);
      furthest.set(diagonal, path);
    }
  }
  return lines("removed", a).concat(lines("added", b));
}

/** @param {Path | undefined} path @param {string[]} a */
function linesOf(path, a) {
  const parts = [];
  for (; path; path = path.previous) parts.push(lines("same", a.slice(path.start, path.end)), path.edit);
  return parts.reverse().flat();
}

/** Drops the beginning that a long line shares with one of the other side. @param {string} text @param {string[]} others */
function fromDifference(text, others) {
  const other = others.find((line) => line.startsWith(text.slice(0, LINE_LENGTH_MAX / 2)));
  if (other === undefined || other === text) return text;
  let same = 0;
  while (text[same] === other[same]) same++;
  return `…${text.slice(same - CONTEXT_CHARACTERS)}`;
}

/** Kubernetes objects are compared as YAML. @param {Bytes} key @param {Bytes} before @param {Bytes} after */
export function diffView(key, before, after) {
  if (before === after) return h("p.diff.gap", before ? "The value is unchanged." : "The value is empty.");
  if (![before, after].some(mayBeObject)) return linesView(before, after);
  return objectView({ key, before, value: after }, (later, earlier) =>
    later === earlier
      ? h("p.diff.gap", "The values differ only in managed fields, in their encoding, or in what cannot be decoded.")
      : linesView(earlier, later),
  );
}

/** JSON is indented first, unless only its white space differs. @param {Bytes} before @param {Bytes} after */
function linesView(before, after) {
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
    rows.push(
      h(
        { same: "div", removed: "del", added: "ins" }[kind],
        cut(text.length > LINE_LENGTH_MAX ? fromDifference(text, kind === "added" ? a : b) : text, LINE_LENGTH_MAX),
      ),
    );
    next = index + 1;
  }
  return h("div.diff", { tabindex: 0 }, rows, gap(all.length - next));
}
