// Decides what an upload changes, by the rules of `etcdctl load`. It writes nothing.

import { escapeKey } from "../lib/bytes.js";
import { readKeys, readPrefix } from "./current.js";

/** @import { KeyFile } from "./format.js" */
/** @typedef {{ key: Bytes, before?: import("../keys/scan.js").Stored, value?: Bytes }} Write No value deletes. */
/** @typedef {{ writes: Write[], unchanged: number, skipped: number, revision: Int64 }} Plan */

/**
 * @typedef {object} Options
 * @property {Bytes} [prune] Below this prefix, the keys that the file lacks are deleted.
 * @property {boolean} changesLeased Existing keys change even if they have a lease, or had one in the file.
 * @property {boolean} createsLeased Missing keys that had a lease in the file are created without one.
 */

/** Such keys have TTLs and directories in their values, which only etcdctl checks. */
const V2_NODES = "/quorate/v2/keys/";

/** The same file with another prefix in place of the one that it states. @param {KeyFile} file @param {Bytes} prefix */
export function moveTo(file, prefix) {
  const { length } = file.prefix ?? "";
  const entries = file.entries.map((entry) => ({ ...entry, key: prefix + entry.key.slice(length) }));
  if (entries.some(({ key }) => !key)) throw new Error("With this prefix, a key would be empty. Choose another.");
  return { ...file, prefix, covered: prefix, entries };
}

/** @param {KeyFile} file @param {Bytes} prefix */
function checkPruning({ incomplete, covered }, prefix) {
  if (incomplete) throw new Error(`Keys cannot be deleted by this file: ${incomplete}.`);
  if (!prefix.startsWith(covered)) {
    const [has, wanted] = [covered, prefix].map(escapeKey);
    throw new Error(`The file has only the keys below ${has}, so it cannot tell which keys below ${wanted} to delete.`);
  }
}

/**
 * Puts come before deletes, so an interrupted upload of renamed keys leaves both names.
 *
 * @param {KeyFile} file @param {Options} options @param {AbortSignal} signal
 * @returns {Promise<Plan>}
 */
export async function planUpload(file, { prune, changesLeased, createsLeased }, signal) {
  if (prune) checkPruning(file, prune);
  const wanted = new Set(file.entries.map(({ key }) => key));
  const { stored, revision } = await readKeys([...wanted], signal);
  const below = prune ? (await readPrefix(prune, signal, revision)).stored : [];

  const current = new Map(stored.map((before) => [before.key, before]));
  const puts = file.entries
    .map((entry) => ({ ...entry, before: current.get(entry.key) }))
    .filter(({ before, value }) => before?.value !== value);
  const deletes = below
    .filter(({ key }) => !wanted.has(key))
    .map((before) => ({ key: before.key, before, isLeased: false }));

  const all = [...puts, ...deletes];
  const writes = all.filter(({ before, isLeased }) =>
    before ? changesLeased || !(isLeased || before.isLeased) : createsLeased || !isLeased,
  );
  if (writes.some(({ key }) => key.startsWith(V2_NODES))) {
    throw new Error(`This changes nodes of API version 2, below ${V2_NODES}. Use etcdctl load, which checks them.`);
  }
  return { writes, unchanged: wanted.size - puts.length, skipped: all.length - writes.length, revision };
}
