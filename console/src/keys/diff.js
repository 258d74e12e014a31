// Shows the difference between two values, line by line. Every difference is visible, or one button away.

import { escapeValue, isPlain, readable } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { button } from "../lib/widgets.js";
import { compare } from "./compare.js";
import { mayBeObject, objectView } from "./kubernetes.js";
import { CONTEXT_CHARACTERS, changedLine, folded, LINE_LENGTH_MAX } from "./line.js";
import { indent, isCompactJson } from "./value.js";

const CONTEXT_LINES = 3;
const ROWS_PER_PART = 1000;

/** A changed line knows the lines that replace it or that it replaces, and its place among those of its own side. */
/** @typedef {import("./compare.js").Part & { others: string[], place: number }} Line */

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

/**
 * The lines of both values. Only JSON without white space is indented, because indenting hides changes of that.
 * A final line break stays in its line if the other value has none.
 *
 * @param {Bytes[]} values
 */
function linesOf(values) {
  const isJson = values.every((value) => !value || isCompactJson(value));
  const toText = values.every(isPlain) ? readable : escapeValue;
  const texts = values.map((value) => toText(isJson ? indent(value) + value.slice(value.trimEnd().length) : value));
  const isBreakShared = texts.every((text) => text.endsWith("\n"));
  return texts.map((text) => (isBreakShared ? text.split("\n").slice(0, -1) : text ? text.split(/\n(?!$)/) : []));
}

/** @param {import("./compare.js").Part[]} parts @returns {Line[]} */
function withOthers(parts) {
  /** @type {Record<string, string[]>} */
  let hunk = { removed: [], added: [] };
  return parts.map(({ kind, text }) => {
    if (kind === "same") hunk = { removed: [], added: [], same: [] };
    return { kind, text, others: kind === "added" ? hunk.removed : hunk.added, place: hunk[kind].push(text) - 1 };
  });
}

/** A long line is folded around its changes, so it needs the right counterpart. @param {Line} line */
function counterpartOf({ text, others, place }) {
  const [start, end] = [text.slice(0, CONTEXT_CHARACTERS), text.slice(-CONTEXT_CHARACTERS)];
  /** @param {string | undefined} other */
  const isSimilar = (other) => other?.startsWith(start) || other?.endsWith(end);
  if (text.length <= LINE_LENGTH_MAX || isSimilar(others[place])) return others[place];
  return others.find(isSimilar) ?? others[place];
}

/** @param {Line} line */
const row = (line) =>
  line.kind === "same"
    ? h("div", folded(line.text, LINE_LENGTH_MAX))
    : h(line.kind === "added" ? "ins" : "del", changedLine(line.text, counterpartOf(line)));

/** @param {number} length */
const gap = (length) => length > 0 && h("div.gap", `${plural(length, "line")} not shown`);

/** @param {Bytes} before @param {Bytes} after */
function linesView(before, after) {
  const [a, b] = linesOf([before, after]);
  const all = withOthers(compare(a, b));
  /** @param {number} index */
  const isNearChange = (index) =>
    all.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1).some(({ kind }) => kind !== "same");
  const wanted = [...all.keys()].filter(isNearChange);

  /** @param {number} start An index of `wanted`. @returns {Node[]} */
  function part(start) {
    const end = start + ROWS_PER_PART;
    const rows = wanted
      .slice(start, end)
      .flatMap((index, offset) => [gap(index - (wanted[start + offset - 1] ?? -1) - 1), row(all[index])]);
    const label = `Show more of the difference (${plural(wanted.length - end, "line")} left)`;
    /** @type {HTMLDivElement} */
    const more = h(
      "div.gap",
      button(label, () => more.replaceWith(...part(end))),
    );
    rows.push(end < wanted.length ? more : gap(all.length - (wanted.at(-1) ?? -1) - 1));
    return rows.filter((row) => row !== false);
  }
  return h("div.diff", { tabindex: 0, "data-self-updating": true }, part(0));
}
