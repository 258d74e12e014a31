// Reads the keys that a download or an upload concerns, at one revision. It fails before they fill the tab's memory.

import { bytesOf, scan, toStored } from "../keys/scan.js";
import { call } from "../lib/api.js";
import { count, size } from "../lib/format.js";
import { batchesOf, withinLimits } from "./batches.js";

/** @typedef {{ stored: import("../keys/scan.js").Stored[], revision: Int64 }} Current */

const KEYS_MAX = 100_000;
const BYTES_MAX = 16_000_000;

/** @param {AsyncIterable<Current>} pages @returns {Promise<Current>} */
async function collect(pages) {
  /** @type {Current} */
  const all = { stored: [], revision: "0" };
  let bytes = 0;
  for await (const { stored, revision } of pages) {
    all.stored.push(...stored);
    all.revision = revision;
    bytes += bytesOf(stored);
    if (bytes > BYTES_MAX || all.stored.length > KEYS_MAX) {
      const limits = `${count(KEYS_MAX)} keys or ${size(BYTES_MAX)}`;
      throw new Error(`This concerns more than ${limits}. Choose a longer prefix, or use etcdctl dump and load.`);
    }
  }
  return all;
}

/** @param {Bytes} prefix @param {AbortSignal} signal @param {Int64} [revision] */
export const readPrefix = (prefix, signal, revision) => collect(scan(prefix, signal, { revision }));

/** @param {Bytes[][]} batches @param {AbortSignal} signal @returns {AsyncGenerator<Current>} */
async function* readBatches(batches, signal) {
  /** @type {Int64 | undefined} */
  let revision;
  for (const keys of batches) {
    const success = keys.map((key) => ({ request_range: { key: btoa(key), revision } }));
    const { header, responses = [] } = await call("kv/txn", { success }, signal);
    revision ??= header.revision ?? "0";
    yield { stored: responses.flatMap(({ response_range }) => response_range?.kvs ?? []).map(toStored), revision };
  }
}

/** Reads no range, which might be large or forbidden. @param {Bytes[]} keys @param {AbortSignal} signal */
export const readKeys = (keys, signal) =>
  withinLimits((keysMax) =>
    collect(
      readBatches(
        batchesOf(keys, (key) => key.length, keysMax),
        signal,
      ),
    ),
  );
