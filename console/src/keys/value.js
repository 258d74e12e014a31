// Shows a value as text, JSON or hex. A large one is shown in parts, so the page stays responsive.

import { escapeValue, hex, isPlain, readable, toText } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { button, empty } from "../lib/widgets.js";

const PART_LENGTH = 32 * 1024;
const INDENT_MAX = 32;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

/** Whether the value is a JSON object or array. @param {Bytes} value */
export function isJson(value) {
  try {
    return /^\s*[{[]/.test(value) && Boolean(JSON.parse(value));
  } catch {
    return false;
  }
}

/** Whether it also has no white space between its tokens. @param {Bytes} value */
export const isCompactJson = (value) => isJson(value) && value.match(JSON_TOKEN)?.join("") === value.trimEnd();

/** Changes only white space. JSON.stringify would round large numbers and reorder fields. @param {Bytes} json */
export function indent(json) {
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  const tokens = (json.match(JSON_TOKEN) ?? []).map((token) => {
    if (token === "{" || token === "[") {
      depth++;
      return token + newline();
    }
    if (token === "}" || token === "]") {
      depth--;
      return newline() + token;
    }
    return token === "," ? token + newline() : token === ":" ? ": " : token;
  });
  return tokens.join("");
}

/** @param {string} json Indented. */
const highlight = (json) =>
  json.split(/("[^"\\\n]*(?:\\.[^"\\\n]*)*":?|-?\d[\d.eE+-]*|true|false|null)/).map((text, index) => {
    const kind = text.endsWith(":") ? "field" : text.startsWith('"') ? "string" : "literal";
    return index % 2 ? h(`span.json-${kind}`, text) : text;
  });

/** As `hexdump -C`. @param {Bytes} bytes @param {number} offset */
function hexDump(bytes, offset) {
  return (bytes.match(/.{1,16}/gs) ?? []).flatMap((line, index) => [
    h("span.muted", (offset + 16 * index).toString(16).padStart(8, "0")),
    `  ${Array.from(line, hex).join(" ").padEnd(47)}  `,
    h("span.json-string", `${line.replace(/[^ -~]/g, ".")}\n`),
  ]);
}

/** The formats that suit a value. @param {Bytes} value */
export function formatsOf(value) {
  if (isJson(value)) return { formats: ["Text", "JSON", "Hex"], best: "JSON" };
  return { formats: ["Text", "Hex"], best: toText(value.replaceAll("\r", "")) === undefined ? "Hex" : "Text" };
}

/** @param {Bytes} value @param {string} format */
export function valueView(value, format) {
  if (!value) return empty("key", "The value is empty");
  const isEscaped = format === "Text" && !isPlain(value);
  const text =
    format === "Hex" ? value : isEscaped ? escapeValue(value) : readable(format === "JSON" ? indent(value) : value);
  const pre = h(`pre.value.${format.toLowerCase()}`, { tabindex: 0 });
  const status = h("span.muted");
  const more = button("Show more", showPart);
  const footer = h("footer", status, more);
  let shown = 0;

  function showPart() {
    let end = shown + PART_LENGTH;
    // A part ends with a line if possible, and never inside a surrogate pair.
    const lineEnd = text.lastIndexOf("\n", end) + 1;
    if (format !== "Hex" && end < text.length && lineEnd > shown + PART_LENGTH / 2) end = lineEnd;
    if (/[\udc00-\udfff]/.test(text[end] ?? "")) end++;
    const part = text.slice(shown, end);
    pre.append(h("span", format === "Hex" ? hexDump(part, shown) : format === "JSON" ? highlight(part) : part));
    shown += part.length;
    more.hidden = shown === text.length;
    status.textContent = [
      !more.hidden && `${Math.floor((100 * shown) / text.length)} % of the value is shown.`,
      isEscaped && "Backslashes, control characters and bytes that are not UTF-8 are escaped.",
    ]
      .filter(Boolean)
      .join(" ");
    footer.hidden = more.hidden && !isEscaped;
  }
  showPart();
  return h("div", pre, footer);
}
