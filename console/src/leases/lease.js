// Reads and names one lease.

import { call, isDenied } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { hexId, number } from "../lib/format.js";
import { link } from "../lib/route.js";

/** As etcdctl shows it. @param {Int64} id */
export const fullId = (id) => hexId(id).padStart(16, "0");

/** @param {Int64} id */
export const leaseAnchor = (id) => h("a", { href: link("leases", { id: hexId(id) }) }, h("code", fullId(id)));

/** @param {Lease} lease */
export const hasEnded = (lease) => number(lease.TTL) < 0;

/** The keys are omitted if the user may not read them all. @param {Int64} ID @param {AbortSignal} signal */
export async function readLease(ID, signal) {
  try {
    return { ...(await call("lease/timetolive", { ID, keys: true }, signal)), isHidden: false };
  } catch (error) {
    if (!isDenied(error)) throw error;
    return { ...(await call("lease/timetolive", { ID }, signal)), isHidden: true };
  }
}
