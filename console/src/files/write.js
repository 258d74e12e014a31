// Writes the plan of an upload. Each transaction fails unless its keys are as the preview has shown them.

import { guardOf, operationOf } from "../keys/txn.js";
import { ApiError, call, isDenied } from "../lib/api.js";
import { escapeKey } from "../lib/bytes.js";
import { cut, size } from "../lib/format.js";
import { batchesOf, isTooLarge, withinLimits } from "./batches.js";

/** @import { Write } from "./plan.js" */
/**
 * `revisions` are those of the transactions. `isUncertain` means that one more may have taken effect.
 *
 * @typedef {{ written: number, revisions: bigint[], isConflict?: boolean, error?: unknown, isUncertain?: boolean }} Outcome
 */

/** InvalidArgument, PermissionDenied, ResourceExhausted and Unauthenticated. Such a transaction had no effect. */
const REFUSALS = [3, 7, 8, 16];
const NAME_LENGTH_MAX = 160;

/** @param {Write[]} writes @param {number} [keysMax] */
export const split = (writes, keysMax) =>
  batchesOf(writes, ({ key, value = "" }) => 2 * key.length + value.length, keysMax);

/** @param {Write[]} writes */
const txnOf = (writes) => ({
  compare: writes.map(({ key, before }) => guardOf(key, before?.modified)),
  success: writes.map(({ key, before, value }) => operationOf(key, value, Boolean(before))),
});

/**
 * No key has a negative revision, so this transaction is checked and never applied.
 *
 * @param {Write[]} writes @param {AbortSignal} signal
 */
async function check(writes, signal) {
  const { compare, success } = txnOf(writes);
  await call("kv/txn", { compare: compare.with(0, guardOf(writes[0].key, "-1")), success }, signal);
}

/**
 * The transactions for these writes. The cluster has accepted the size and the permissions of each.
 *
 * @param {Write[]} writes @param {AbortSignal} signal
 */
export async function checkedBatches(writes, signal) {
  /** @param {number} keysMax */
  async function attempt(keysMax) {
    const batches = split(writes, keysMax);
    for (const batch of batches) {
      await check(batch, signal).catch((error) => {
        throw refusal(error, batch);
      });
    }
    return batches;
  }
  return withinLimits(attempt);
}

/** Smaller transactions cannot help with these errors. @param {unknown} error @param {Write[]} batch */
function refusal(error, batch) {
  if (isDenied(error)) return new Error("Your roles may not write all of these keys. Nothing was written.");
  if (!isTooLarge(error) || batch.length > 1) return error;
  const [{ key, value = "" }] = batch;
  const name = cut(escapeKey(key), NAME_LENGTH_MAX);
  return new Error(
    `The value of ${name} has ${size(value.length)}, which exceeds --max-request-bytes. Nothing was written.`,
  );
}

/**
 * Stops at the first failure, or between two transactions when the signal aborts.
 *
 * @param {Write[][]} batches @param {AbortSignal} signal @param {(written: number) => void} onProgress
 * @returns {Promise<Outcome>}
 */
export async function writeBatches(batches, signal, onProgress) {
  /** @type {Outcome} */
  const outcome = { written: 0, revisions: [] };
  for (const batch of batches) {
    if (signal.aborted) break;
    onProgress(outcome.written);
    try {
      const { header, succeeded } = await call("kv/txn", txnOf(batch));
      if (!succeeded) return { ...outcome, isConflict: true };
      outcome.revisions.push(BigInt(header.revision ?? 0));
      outcome.written += batch.length;
    } catch (error) {
      return { ...outcome, error, isUncertain: !(error instanceof ApiError && REFUSALS.includes(error.code ?? 0)) };
    }
  }
  return outcome;
}
