// Keeps the records of this browser's latest changes, so that they can be undone after a reload. A record has the
// lines that `etcdctl revert --record` reads, and no values. Each has an item of its own, because tabs write at once.

import { monitor } from "../cluster/monitor.js";
import { call } from "../lib/api.js";
import { hexId } from "../lib/format.js";

/**
 * @typedef {object} Recent
 * @property {string} id
 * @property {string} user
 * @property {number} time
 * @property {string} action Such as `Edit`.
 * @property {Bytes} subject The key or the prefix that the list shows.
 * @property {Bytes} key One that was changed. The member plans only for a user who may read it.
 * @property {number} keys The number of changes that are known to be written.
 * @property {string} record
 * @property {boolean} [isUndone]
 * @property {{ identity: string, before: Int64 }} [unfinished] A repetition with this identity continues it.
 */

const ITEM = "quorate-change-";
const RECENT_MAX = 20;
/** A later upload of the same file is a new change, as in etcdctl. */
const REPETITION_MILLISECONDS_MAX = 3_600_000;

const currentUser = () => monitor.survey?.user ?? "";
const items = () => Object.keys(localStorage).filter((name) => name.startsWith(ITEM));

/** Newest first, of all users. @returns {Recent[]} */
const stored = () =>
  items()
    .map((name) => JSON.parse(localStorage.getItem(name) ?? ""))
    .sort((a, b) => b.time - a.time);

export const recentChanges = () => stored().filter(({ user }) => user === currentUser());

export function forgetChanges() {
  for (const name of items()) localStorage.removeItem(name);
}

/** It is stored with its first line. @param {string} action @param {Bytes} subject @param {Bytes} key @returns {Recent} */
export function newChange(action, subject, key) {
  for (const { id } of stored().slice(RECENT_MAX - 1)) localStorage.removeItem(ITEM + id);
  const id = crypto.getRandomValues(new Uint32Array(2)).join("-");
  return { id, user: currentUser(), time: Date.now(), action, subject, key, keys: 0, record: "" };
}

/** @param {Recent} change @param {string} lines */
export function append(change, lines) {
  change.record += lines;
  change.time = Date.now();
  store(change);
}

/** @param {Recent} change */
const store = (change) => localStorage.setItem(ITEM + change.id, JSON.stringify(change));

/** A repetition no longer continues it. @param {Recent} change */
export const markUndone = (change) => store({ ...change, isUndone: true, unfinished: undefined });

/** Nothing remains to be repeated. @param {Recent} change */
export function complete(change) {
  change.unfinished = undefined;
  append(change, "complete\n");
}

/** @param {Recent} change */
export const discard = ({ id }) => localStorage.removeItem(ITEM + id);

/** The interrupted change that a plan repeats, if that can still be undone. @param {Plan} plan */
export async function interruptedBy({ identity }) {
  const change = recentChanges().find(({ unfinished }) => unfinished && unfinished.identity === identity);
  if (!change || Date.now() - change.time > REPETITION_MILLISECONDS_MAX) return undefined;
  const request = { key: btoa(change.key), revision: change.unfinished?.before, count_only: true };
  return call("kv/range", request).then(
    () => change,
    () => undefined,
  );
}

/**
 * Records one transaction with one operation, unless it has written nothing.
 *
 * @param {string} action @param {"key" | "prefix"} scope @param {Bytes} name @param {Responses["kv/txn"]} response
 */
export function recordWrite(action, scope, name, { header, succeeded, responses }) {
  const deletion = responses?.[0].response_delete_range;
  const keys = deletion ? Number(deletion.deleted ?? 0) : 1;
  if (!succeeded || keys === 0) return undefined;

  const revision = BigInt(header.revision ?? 0);
  const change = { ...newChange(action, name, name), keys };
  append(
    change,
    `begin ${hexId(header.cluster_id ?? "0")} ${revision - 1n}\n${scope} ${btoa(name)}\nwrote ${revision}\n`,
  );
  return change;
}
