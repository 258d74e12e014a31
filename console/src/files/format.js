// Has the member write the file of `etcdctl dump`, and states the limits of files.

import { call, isDenied, messageOf } from "../lib/api.js";
import { size } from "../lib/format.js";

/** @typedef {{ key: Bytes, value: Bytes, isLeased: boolean }} Entry */

/** The member's limit, in both directions. */
export const FILE_BYTES_MAX = 6_000_000;
export const UNREADABLE = "Your roles may not read this prefix. Open one that they may, and try there.";

/** @param {string} command */
export const tooLarge = (command) =>
  new Error(
    `The file is too large for the console, whose limit is at most ${size(FILE_BYTES_MAX)}. Use etcdctl ${command}.`,
  );

/** The member converts only for a user who may read some key. @param {Bytes} prefix */
export const permitted = (prefix) => btoa(prefix || "\0");

/**
 * The text of a file, which says that it is complete.
 *
 * @param {Bytes} prefix @param {Entry[]} all The keys of one revision. Only those with a lease may be missing.
 * @param {string} format @param {AbortSignal} signal
 */
export async function writeFile(prefix, all, format, signal) {
  const entries = all.map(({ key, value, isLeased }) => ({ key: btoa(key), value: btoa(value), leased: isLeased }));
  if (JSON.stringify(entries).length > FILE_BYTES_MAX) throw tooLarge("dump");

  const request = { key: permitted(prefix), prefix: btoa(prefix), format, entries };
  const answer = await call("write-file", request, signal).catch((error) => {
    if (isDenied(error)) throw new Error(UNREADABLE);
    throw /length limit exceeded/.test(messageOf(error)) ? tooLarge("dump") : error;
  });
  return answer.text;
}
