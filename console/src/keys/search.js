// Searches the keys and values below a prefix. The page reads the values, so each step of a search is bounded.

import { readable } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { cut } from "../lib/format.js";
import { mayBeObject } from "./kubernetes.js";
import { bytesOf, scan } from "./scan.js";

const MATCHES_MAX = 100;
const KEYS_MAX = 50_000;
const BYTES_MAX = 32_000_000;
const CONTEXT_BYTES = 40;
const MATCH_LENGTH_MAX = 120;

/** @typedef {{ key: Bytes, excerpt: import("../lib/dom.js").Child }} Match */

/** @param {Bytes} bytes */
const oneLine = (bytes) => readable(bytes.replace(/[\t\n\r ]+/g, " "));

/** The first occurrence with its surroundings. @param {Bytes} value @param {RegExp} pattern */
function excerpt(value, pattern) {
  const match = pattern.exec(value);
  if (!match) return h("span.muted", "Only the key matches.");
  if (mayBeObject(value)) return h("span.muted", "A Kubernetes object matches. It may be a Secret, and is not shown.");

  const { 0: text, index: start } = match;
  const end = start + text.length;
  const [from, to] = [Math.max(0, start - CONTEXT_BYTES), end + CONTEXT_BYTES];
  // A cut must not leave a part of a UTF-8 sequence.
  const before = value.slice(from, start).replace(/^[\x80-\xbf]{1,3}/, (part) => (from > 0 ? "" : part));
  const after = value.slice(end, to) + (/^[\x80-\xbf]{1,3}/.exec(value.slice(to, to + 3)) ?? "");
  return h(
    "span.name",
    from > 0 && "…",
    oneLine(before),
    h("mark", cut(oneLine(text), MATCH_LENGTH_MAX)),
    oneLine(after),
    end + after.length < value.length && "…",
  );
}

/**
 * Searches from `start` until a limit is reached. `next` is then the key at which to continue.
 *
 * @param {Bytes} prefix @param {RegExp} pattern @param {Bytes} start @param {AbortSignal} signal
 * @returns {Promise<{ matches: Match[], searched: number, next?: Bytes }>}
 */
export async function searchValues(prefix, pattern, start, signal) {
  /** @type {Match[]} */
  const matches = [];
  let [searched, bytes] = [0, 0];
  for await (const { stored, next } of scan(prefix, signal, { start, serializable: true })) {
    for (const { key, value } of stored) {
      if (matches.length === MATCHES_MAX) return { matches, searched, next: key };
      if (pattern.test(key) || pattern.test(value)) matches.push({ key, excerpt: excerpt(value, pattern) });
      searched++;
    }
    bytes += bytesOf(stored);
    if (searched >= KEYS_MAX || bytes >= BYTES_MAX) return { matches, searched, next };
  }
  return { matches, searched };
}
