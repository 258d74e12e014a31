// Splits a key into levels, as Inspect.Usage does, and shows them as links.

import { h } from "../lib/dom.js";
import { prefixLink } from "../lib/route.js";
import { keyName } from "../lib/widgets.js";

const LEVELS_SHOWN_MAX = 12;

/** Each `/` ends a level, unless it begins one. @param {Bytes} key @returns {Bytes[]} */
export const levels = (key) => key.match(/.[^/]*\/?/gs) ?? [];

/** The prefix that lists this key or prefix. @param {Bytes} key */
export const parentOf = (key) => levels(key).slice(0, -1).join("");

/** Links to the prefixes above a key or prefix. @param {Bytes} key */
export function breadcrumbs(key) {
  const parents = levels(key).slice(0, -1).slice(0, LEVELS_SHOWN_MAX);
  const anchors = parents.map((level, index) =>
    h("a", { href: prefixLink(parents.slice(0, index + 1).join("")) }, keyName(level)),
  );
  return h("nav.breadcrumbs", { "aria-label": "Prefixes" }, h("a", { href: prefixLink("") }, "All keys"), anchors);
}
