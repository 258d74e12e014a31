// Reads and writes the files of `etcdctl dump` and `load`. The member does both, so that there is one parser.

import { call, isDenied, messageOf } from "../lib/api.js";
import { decode } from "../lib/bytes.js";
import { size } from "../lib/format.js";

/** @typedef {{ key: Bytes, value: Bytes, isLeased: boolean }} Entry */
/**
 * `incomplete` is the reason why the file must not be used for pruning. Without one, it has all keys below `covered`.
 *
 * @typedef {{ prefix?: Bytes, covered: Bytes, incomplete?: string, entries: Entry[] }} KeyFile
 */

/** In base64, this fits a request to a member with the default of `--max-request-bytes`. */
const FILE_BYTES_MAX = 4_500_000;
const CHUNK_BYTES = 8192;

/** @param {string} command */
const tooLarge = (command) =>
  new Error(
    `The file is too large for the console, whose limit is at most ${size(FILE_BYTES_MAX)}. Use etcdctl ${command}.`,
  );

/** @param {string} command @returns {(error: unknown) => never} */
const withAdvice = (command) => (error) => {
  if (isDenied(error)) throw new Error("Your roles may not read this prefix. Open one that they may, and try there.");
  throw /length limit exceeded/.test(messageOf(error)) ? tooLarge(command) : error;
};

/** The member converts only for a user who may read some key. @param {Bytes} prefix */
const permitted = (prefix) => btoa(prefix || "\0");

/** @param {Blob} file */
async function toBase64(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  let text = "";
  for (let start = 0; start < bytes.length; start += CHUNK_BYTES) {
    text += String.fromCharCode(...bytes.subarray(start, start + CHUNK_BYTES));
  }
  return btoa(text);
}

/**
 * Checks the whole file. The error of a wrong one has its line.
 *
 * @param {File} file @param {Bytes} readable A prefix that the user may read. @param {AbortSignal} signal
 * @returns {Promise<KeyFile>}
 */
export async function readFile(file, readable, signal) {
  if (file.size > FILE_BYTES_MAX) throw tooLarge("load");
  const request = { key: permitted(readable), file: await toBase64(file) };
  const answer = await call("read-file", request, signal).catch(withAdvice("load"));
  if ("error" in answer) throw new Error(`${file.name}, line ${answer.error.line}: ${answer.error.message}.`);
  return {
    prefix: answer.prefix === null ? undefined : decode(answer.prefix),
    covered: decode(answer.covered_prefix),
    incomplete: answer.incomplete ?? undefined,
    entries: answer.entries.map(({ key, value, leased }) => ({
      key: decode(key),
      value: decode(value),
      isLeased: leased,
    })),
  };
}

/**
 * The text of a file, which says that it is complete.
 *
 * @param {Bytes} prefix @param {Entry[]} all The keys of one revision. Only those with a lease may be missing.
 * @param {string} format @param {AbortSignal} signal
 */
export async function writeFile(prefix, all, format, signal) {
  const entries = all.map(({ key, value, isLeased }) => ({ key: btoa(key), value: btoa(value), leased: isLeased }));
  if (JSON.stringify(entries).length > (FILE_BYTES_MAX * 4) / 3) throw tooLarge("dump");
  const request = { key: permitted(prefix), prefix: btoa(prefix), format, entries };
  return (await call("write-file", request, signal).catch(withAdvice("dump"))).text;
}
