// Reads the keys of a download at one revision. It fails before they fill the tab's memory.

import { bytesOf, scan } from "../keys/scan.js";
import { count, size } from "../lib/format.js";

const KEYS_MAX = 100_000;
const BYTES_MAX = 16_000_000;

/** @param {Bytes} prefix @param {AbortSignal} signal */
export async function readPrefix(prefix, signal) {
  /** @type {{ stored: import("../keys/scan.js").Stored[], revision: Int64 }} */
  const all = { stored: [], revision: "0" };
  let bytes = 0;
  for await (const { stored, revision } of scan(prefix, signal)) {
    all.stored.push(...stored);
    all.revision = revision;
    bytes += bytesOf(stored);
    if (bytes > BYTES_MAX || all.stored.length > KEYS_MAX) {
      const limits = `${count(KEYS_MAX)} keys or ${size(BYTES_MAX)}`;
      throw new Error(`This concerns more than ${limits}. Choose a longer prefix, or use etcdctl dump.`);
    }
  }
  return all;
}
