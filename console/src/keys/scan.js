// Reads the keys and values below a prefix in pages, all at one revision.

import { call } from "../lib/api.js";
import { decode, prefixRange } from "../lib/bytes.js";

const FIRST_PAGE_KEYS = 8;
const PAGE_KEYS_MAX = 512;
/** A range is limited only by its number of keys. That number follows the sizes of the page before. */
const PAGE_BYTES = 1_000_000;

/** @typedef {{ key: Bytes, value: Bytes, isLeased: boolean }} Stored */

/** @param {KeyValue} kv @returns {Stored} */
const toStored = ({ key, value, lease }) => ({
  key: decode(key),
  value: decode(value),
  isLeased: Boolean(lease),
});

/** The size of keys and values. @param {{ key: Bytes, value: Bytes }[]} entries */
export const bytesOf = (entries) => entries.reduce((total, { key, value }) => total + key.length + value.length, 0);

/**
 * Yields at least one page. `next` is the start of the following one, and absent in the last. The caller bounds the
 * scan by leaving its loop.
 *
 * @param {Bytes} prefix
 * @param {AbortSignal} signal
 * @param {{ start?: Bytes, revision?: Int64, serializable?: boolean }} options
 * @returns {AsyncGenerator<{ stored: Stored[], revision: Int64, next?: Bytes }>}
 */
export async function* scan(prefix, signal, { start = "", revision, serializable } = {}) {
  const { range_end } = prefixRange(prefix);
  /** @type {Bytes | undefined} */
  let next = (start > prefix ? start : prefix) || "\0";
  let limit = FIRST_PAGE_KEYS;
  while (next) {
    /** @type {RangeResponse} */
    const page = await call("kv/range", { key: btoa(next), range_end, limit, revision, serializable }, signal);
    const stored = (page.kvs ?? []).map(toStored);
    revision ??= page.header.revision ?? "0";
    next = page.more ? `${stored[stored.length - 1].key}\0` : undefined;
    yield { stored, revision, next };
    limit = Math.min(PAGE_KEYS_MAX, 2 * limit, Math.ceil((limit * PAGE_BYTES) / bytesOf(stored)));
  }
}
