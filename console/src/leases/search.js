// Searches leases by id and by key. A member lists the keys of one lease per call, so each step of a search is bounded.

import { loadEach } from "../lib/api.js";
import { decode } from "../lib/bytes.js";
import { fullId, readLease } from "./lease.js";

const LEASES_PER_STEP = 500;

/** @typedef {{ matches: Int64[], end: number, total: number }} Found */

/**
 * Searches all ids, and the keys of the leases from the position `start` up to `end`.
 *
 * @param {Int64[]} ids @param {RegExp} pattern @param {number} start @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
export async function searchLeases(ids, pattern, start, signal) {
  const end = Math.min(ids.length, start + LEASES_PER_STEP);
  const hasKey = await loadEach(ids.slice(start, end), async (id) => {
    const { keys = [] } = await readLease(id, signal);
    return keys.some((key) => pattern.test(decode(key)));
  });
  const matches = ids.filter((id, index) => pattern.test(fullId(id)) || hasKey[index - start]);
  return { matches, end, total: ids.length };
}
