// Shows the difference between two values, line by line.

import { escapeValue, isPlain, readable } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { cut, plural } from "../lib/format.js";
import { compare } from "./compare.js";
import { mayBeObject, objectView } from "./kubernetes.js";
import { indent, isJson } from "./value.js";

const CONTEXT_LINES = 3;
const LINES_SHOWN_MAX = 1000;
const CONTEXT_CHARACTERS = 40;
const LINE_LENGTH_MAX = 2000;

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
