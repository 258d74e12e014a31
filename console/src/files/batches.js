// Splits operations into transactions that the cluster accepts.

import { messageOf } from "../lib/api.js";

/** The limits of etcdctl. They fit the defaults of `--max-txn-ops` and `--max-request-bytes`. */
const TXN_KEYS_MAX = 128;
const TXN_BYTES_MAX = 1 << 20;

/** @param {unknown} error */
export const isTooLarge = (error) => /too many operations|too large|larger than max/.test(messageOf(error));

/**
 * An item above the limit of bytes is a batch of its own.
 *
 * @template T
 * @param {T[]} items @param {(item: T) => number} sizeOf
 */
export function batchesOf(items, sizeOf, keysMax = TXN_KEYS_MAX) {
  /** @type {T[][]} */
  const batches = [];
  let bytes = 0;
  for (const item of items) {
    const last = batches.at(-1);
    const fits = last && last.length < keysMax && bytes + sizeOf(item) <= TXN_BYTES_MAX;
    if (fits) last.push(item);
    else batches.push([item]);
    bytes = (fits ? bytes : 0) + sizeOf(item);
  }
  return batches;
}

/**
 * Repeats an attempt with smaller transactions while the cluster has lower limits. It must change nothing.
 *
 * @template T
 * @param {(keysMax: number) => Promise<T>} attempt
 */
export async function withinLimits(attempt) {
  for (let keysMax = TXN_KEYS_MAX; keysMax > 1; keysMax /= 2) {
    try {
      return await attempt(keysMax);
    } catch (error) {
      if (!isTooLarge(error)) throw error;
    }
  }
  return attempt(1);
}
