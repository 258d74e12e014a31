// Shows the texts and severities that a member writes for findings and events.

import { visible } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { monitor } from "./monitor.js";

/** @param {Severity} severity @returns {import("../lib/widgets.js").Tone} */
export const toneOf = (severity) => (severity === "CRITICAL" ? "bad" : severity ? "warn" : "info");

/** Backticks enclose code. A member's name keeps its case. @param {string} text */
export function prose(text) {
  const isName = monitor.survey?.members.some(({ name }) => text.startsWith(name));
  const capitalized = isName ? text : text.replace(/^[a-z](?=[a-z]*[ ;,])/, (letter) => letter.toUpperCase());
  return visible(capitalized)
    .split("`")
    .map((part, index) => (index % 2 ? h("code", part) : part));
}
