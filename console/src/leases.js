// The Leases page: a paged list, and each lease with its keys.

import { call, isDenied, loadEach } from "./lib/api.js";
import { decode } from "./lib/bytes.js";
import { h, show } from "./lib/dom.js";
import { count, duration, hexId, number } from "./lib/format.js";
import { go, keyLink, link } from "./lib/route.js";
import {
  bar,
  button,
  card,
  empty,
  facts,
  heading,
  keepLoading,
  keyName,
  loading,
  pageOf,
  table,
} from "./lib/widgets.js";

/** @import { View } from "./lib/route.js" */

const LEASES_PER_PAGE = 25;
const KEYS_PER_PAGE = 100;
const KEYS_PER_ROW = 3;
const POLL_MILLISECONDS = 3000;

/** @param {Int64} id */
export const leaseAnchor = (id) =>
  h("a", { href: link("leases", { id: hexId(id) }) }, h("code", hexId(id).padStart(16, "0")));

/** @param {Base64} key */
const keyAnchor = (key) => h("div", h("a", { href: keyLink(decode(key)) }, keyName(decode(key))));

/** @param {Lease} lease */
export const hasEnded = (lease) => number(lease.TTL) < 0;

/** The keys are omitted if the user may not read them all. @param {Int64} ID @param {AbortSignal} signal */
async function readLease(ID, signal) {
  try {
    return { ...(await call("lease/timetolive", { ID, keys: true }, signal)), isHidden: false };
  } catch (error) {
    if (!isDenied(error)) throw error;
    return { ...(await call("lease/timetolive", { ID }, signal)), isHidden: true };
  }
}

/** @param {Lease} lease */
function leaseRow(lease) {
  const { ID, TTL, grantedTTL, keys = [] } = lease;
  if (hasEnded(lease)) return [leaseAnchor(ID), "–", "–", "ended", ""];
  const more = keys.length > KEYS_PER_ROW && h("span.muted", `and ${count(keys.length - KEYS_PER_ROW)} more`);
  const shown = keys.length ? [...keys.slice(0, KEYS_PER_ROW).map(keyAnchor), more] : h("span.muted", "none");
  return [leaseAnchor(ID), shown, duration(grantedTTL), duration(TTL), bar(number(TTL) / number(grantedTTL))];
}

/** @param {View} view */
async function listLeases({ root, signal }) {
  const content = h("div", loading());
  const refresh = button("Refresh", () => go());
  show(root, heading("Leases", "When a lease expires, its keys are deleted.", refresh), content);
  const response = await call("lease/leases", {}, signal).catch((error) => {
    if (!isDenied(error)) throw error;
  });
  if (!response?.leases) {
    const state = response
      ? empty("clock", "No leases", "Grant one with ", h("code", "etcdctl lease grant 60"), ".")
      : empty("user", "You may not list the leases", "That needs read permission for all their keys.");
    return show(content, h("div.card", state));
  }
  // Pages need a stable order.
  const ids = response.leases.map(({ ID }) => ID).sort((a, b) => a.length - b.length || (a < b ? -1 : 1));
  const { items, footer } = pageOf(ids, LEASES_PER_PAGE, "lease");
  // A lease may have thousands of keys, so only the times are read again.
  const first = await loadEach(items, (id) => readLease(id, signal));
  await keepLoading(content, POLL_MILLISECONDS, signal, async () => {
    const leases = await loadEach(first, async ({ ID, keys }) => ({
      ...(await call("lease/timetolive", { ID }, signal)),
      keys,
    }));
    return [
      h(
        "div.card",
        table(["ID", "Keys", ">Granted TTL", ">Remaining", ""], leases.map(leaseRow)),
        footer.cloneNode(true),
      ),
    ];
  });
}

/** @param {View} view @param {string} id In hexadecimal. */
async function showLease({ root, signal }, id) {
  if (!/^[0-9a-f]{1,16}$/i.test(id)) throw new Error("The id of a lease has up to 16 hexadecimal digits.");
  const content = h("div.page", loading());
  show(root, heading(["Lease ", h("span.name", id)], h("a", { href: link("leases") }, "All leases")), content);
  await keepLoading(content, POLL_MILLISECONDS, signal, async () => {
    const lease = await readLease(`${BigInt.asIntN(64, BigInt(`0x${id}`))}`, signal);
    if (hasEnded(lease)) return [h("div.card", empty("clock", "No such lease", "It may have expired."))];
    const keys = (lease.keys ?? []).map(decode).sort();
    const { items, footer } = pageOf(keys, KEYS_PER_PAGE, "key");
    const rows = items.map((key) => [keyAnchor(btoa(key))]);
    const none = lease.isHidden
      ? empty("user", "The keys are hidden", "You may not read all keys of this lease.")
      : empty("key", "No keys", "No key is attached to this lease.");
    return [
      h("div.card.padded", facts({ "Granted TTL": duration(lease.grantedTTL), Remaining: duration(lease.TTL) })),
      card("Keys", "", keys.length ? [table(["Key"], rows), footer] : none),
    ];
  });
}

/** @param {View} view */
export const leasesPage = (view) => (view.params.id ? showLease(view, view.params.id) : listLeases(view));
