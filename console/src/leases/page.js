// The Leases page: a paged list with a search, and each lease with its keys.

import { call, isDenied, loadEach } from "../lib/api.js";
import { decode } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, duration, number } from "../lib/format.js";
import { patternOf } from "../lib/query.js";
import { go, keyLink, link } from "../lib/route.js";
import {
  bar,
  card,
  empty,
  facts,
  heading,
  keepLoading,
  keyName,
  loading,
  pageOf,
  pager,
  searchForm,
  table,
} from "../lib/widgets.js";
import { hasEnded, leaseAnchor, readLease } from "./lease.js";
import { searchLeases } from "./search.js";

/** @import { View } from "../lib/route.js" */
/** @import { Found } from "./search.js" */

const LEASES_PER_PAGE = 25;
const KEYS_PER_PAGE = 100;
const KEYS_PER_ROW = 3;
const POLL_MILLISECONDS = 3000;

/** @param {Bytes} key */
const keyAnchor = (key) => h("div", h("a", { href: keyLink(key) }, keyName(key)));

/** @param {Lease} lease @param {RegExp} pattern The keys that match it come first. */
function leaseRow(lease, pattern) {
  const { ID, TTL, grantedTTL } = lease;
  if (hasEnded(lease)) return [leaseAnchor(ID), "–", "–", "ended", ""];
  const sorted = (lease.keys ?? []).map(decode).sort();
  const { match = [], other = [] } = Object.groupBy(sorted, (key) => (pattern.test(key) ? "match" : "other"));
  const keys = match.concat(other);
  const more = keys.length > KEYS_PER_ROW && h("span.muted", `and ${count(keys.length - KEYS_PER_ROW)} more`);
  const shown = keys.length ? [...keys.slice(0, KEYS_PER_ROW).map(keyAnchor), more] : h("span.muted", "none");
  return [leaseAnchor(ID), shown, duration(grantedTTL), duration(TTL), bar(number(TTL) / number(grantedTTL))];
}

/** @param {Int64[]} ids @param {RegExp} pattern @param {AbortSignal} signal */
async function leaseTable(ids, pattern, signal) {
  const { items, footer } = pageOf(ids, LEASES_PER_PAGE, "lease");
  const rows = await loadEach(items, async (id) => leaseRow(await readLease(id, signal), pattern));
  return [table(["ID", "Keys", ">Granted TTL", ">Remaining", ""], rows), footer];
}

/** In the stable order that pages need. Absent if the user may not list them. @param {AbortSignal} signal */
async function leaseIds(signal) {
  try {
    const { leases = [] } = await call("lease/leases", {}, signal);
    return leases.map(({ ID }) => ID).sort((a, b) => a.length - b.length || (a < b ? -1 : 1));
  } catch (error) {
    if (!isDenied(error)) throw error;
    return undefined;
  }
}

/** @param {View} view */
async function listLeases({ root, params, signal }) {
  const { search = "" } = params;
  const pattern = patternOf(search);
  const start = Math.max(0, Number.parseInt(params.start ?? "", 10) || 0);
  const form = searchForm("Search by id or key", search, (search) => go(link("leases", { search })));
  const content = h("div", loading());
  show(
    root,
    heading("Leases", "When a lease expires, its keys are deleted."),
    h("div.card", h("header", form), content),
  );

  /** The search is too costly to repeat. Its rows are read again like any others. @type {Found | undefined} */
  let found;
  await keepLoading(content, POLL_MILLISECONDS, signal, async () => {
    const ids = await leaseIds(signal);
    if (!ids) return empty("user", "You may not list the leases", "That needs read permission for all their keys.");
    if (!ids.length) return empty("clock", "No leases", "Grant one with ", h("code", "etcdctl lease grant 60"), ".");
    if (!search) return leaseTable(ids, pattern, signal);

    found ??= await searchLeases(ids, pattern, start, signal);
    const { matches, end, total } = found;
    const next = end < total && link("leases", { search, start: `${end}` });
    const step = `The keys of the leases ${count(start + 1)} to ${count(end)} of ${count(total)} were searched.`;
    return [
      ...(matches.length ? await leaseTable(matches, pattern, signal) : [empty("search", "No lease matches")]),
      (next || start > 0) && pager(step, { "Search the next": next }, "step"),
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
    const rows = items.map((key) => [keyAnchor(key)]);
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
