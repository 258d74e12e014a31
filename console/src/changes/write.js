// Sends the transactions of a plan, and records each before and after. The member has made them, with their guards.

import { ApiError, call } from "../lib/api.js";
import { append, discard } from "./recent.js";

/**
 * `revisions` are those of the transactions. `isUncertain` means that one more may have taken effect.
 *
 * @typedef {{ written: number, revisions: Int64[], isConflict?: boolean, error?: unknown, isUncertain?: boolean }} Outcome
 */

/** InvalidArgument, PermissionDenied, ResourceExhausted and Unauthenticated. Such a transaction had no effect. */
const REFUSALS = [3, 7, 8, 16];

/** @param {Plan} plan */
export const changeCount = ({ txns }) => txns.reduce((total, { request }) => total + request.success.length, 0);

/**
 * Stops at the first failure, or between two transactions when the signal aborts.
 *
 * @param {Plan} plan @param {import("./recent.js").Recent} change @param {AbortSignal} signal
 * @param {(written: number) => void} onProgress
 */
export async function writePlan(plan, change, signal, onProgress) {
  const isNew = !change.record;
  if (plan.identity) change.unfinished ??= { identity: plan.identity, before: plan.revision ?? "0" };
  append(change, plan.record ?? "");

  const outcome = await writeAll(plan, change, signal, onProgress);
  if (isNew && !outcome.written && !outcome.isUncertain) discard(change);
  return outcome;
}

/**
 * @param {Plan} plan @param {import("./recent.js").Recent} change @param {AbortSignal} signal
 * @param {(written: number) => void} onProgress
 * @returns {Promise<Outcome>}
 */
async function writeAll({ txns }, change, signal, onProgress) {
  /** @type {Outcome} */
  const outcome = { written: 0, revisions: [] };
  for (const { sent, request } of txns) {
    if (signal.aborted) break;
    onProgress(outcome.written);
    try {
      append(change, sent);
      const { header, succeeded } = await call("kv/txn", request);
      if (!succeeded) {
        append(change, "failed\n");
        return { ...outcome, isConflict: true };
      }

      outcome.revisions.push(header.revision ?? "0");
      outcome.written += request.success.length;
      change.keys += request.success.length;
      append(change, `applied ${header.revision}\n`);
    } catch (error) {
      const isRefused = error instanceof ApiError && REFUSALS.includes(error.code ?? 0);
      if (isRefused) append(change, "failed\n");
      return { ...outcome, error, isUncertain: !isRefused };
    }
  }
  return outcome;
}
