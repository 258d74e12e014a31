// The Keys page: one level below a prefix, or the results of a search. Only a search of values reads any.

import { ownReadPermissions, scope } from "../access.js";
import { announcement } from "../changes/undo.js";
import { downloadPrefix } from "../files/download.js";
import { uploadFile } from "../files/upload.js";
import { call, isDenied } from "../lib/api.js";
import { decode, escapeKey, parseEscaped } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, number, plural, size } from "../lib/format.js";
import { icon } from "../lib/icons.js";
import { parseQuery, patternOf } from "../lib/query.js";
import { go, keyLink, link, prefixLink, rangeLink } from "../lib/route.js";
import { onSessionEnd } from "../lib/session.js";
import * as ui from "../lib/widgets.js";
import { createKey, deletePrefix } from "./edit.js";
import { liveChanges } from "./live.js";
import { breadcrumbs } from "./path.js";
import { searchValues } from "./search.js";

/** @import { View } from "../lib/route.js" */

const ROWS_PER_PAGE = 100;
const PAGES_REMEMBERED_MAX = 1000;

/** The server pages only forward. This maps each page's link to the one before. @type {Map<string, string>} */
const previousPages = new Map();
// The links contain keys.
onSessionEnd(() => previousPages.clear());

/** @param {import("../lib/dom.js").Child} summary @param {View["params"]} params @param {Base64 | undefined} next */
function keyPager(summary, params, next) {
  const here = link("keys", params);
  const after = next && link("keys", { ...params, start: escapeKey(decode(next)) });
  if (previousPages.size >= PAGES_REMEMBERED_MAX) previousPages.clear();
  if (after) previousPages.set(after, here);
  const first = params.start && link("keys", { ...params, start: "" });
  return ui.pager(summary, { First: first, Previous: previousPages.get(here), Next: after });
}

/** @param {Bytes} name @param {Bytes} prefix The part that is not shown. */
const entry = (name, prefix, isPrefix = false, href = isPrefix ? prefixLink(name) : keyLink(name)) =>
  h(
    `a.entry.${isPrefix ? "prefix" : ""}`,
    { href },
    icon(isPrefix ? "folder" : "key"),
    ui.keyName(name.slice(prefix.length) || name),
  );

/** A row of the history leads to more of the history. @param {UsageRow} row */
const historyLink = ({ name, is_prefix }) =>
  is_prefix ? link("keys", { prefix: escapeKey(decode(name)), sort: "history" }) : keyLink(decode(name), "history");

/** @param {View} view @param {Bytes} prefix */
async function usageTable({ params, signal }, prefix) {
  const contains = parseQuery(params.search ?? "");
  const isHistory = params.sort === "history";
  const request = {
    prefix: btoa(prefix),
    contains: btoa(contains),
    start: btoa(parseEscaped(params.start ?? "")),
    depth: contains ? 0 : 1,
    limit: ROWS_PER_PAGE,
    largest_first: isHistory || params.sort === "size",
    history: isHistory,
    serializable: true,
  };
  const { rows, total, omitted, next, is_partial } = await call("inspect/usage", request, signal);
  if (!rows && isHistory) return ui.empty("clock", "No old versions", "A compaction would free no space here.");
  const whole = contains.startsWith(prefix) ? contains : prefix + contains;
  const history = h("a", { href: keyLink(whole, "history") }, "history of ", ui.keyName(whole));
  if (!rows && contains) return ui.empty("search", "No key matches", "If the key was deleted, see the ", history, ".");
  if (!rows) return ui.empty("key", "No keys", prefix ? "No key has this prefix." : "Create the first one.");
  const cells = rows.map((row) => [
    entry(decode(row.name), prefix, row.is_prefix, isHistory ? historyLink(row) : undefined),
    row.is_prefix && count(row.keys),
    count(row.versions),
    size(row.bytes),
    ui.bar(number(row.bytes) / number(total?.bytes)),
  ]);
  const kind = isHistory ? `${is_partial ? " or more" : ""} of overwritten and deleted versions` : "";
  const sums = `${plural(total?.keys, "key")}, ${size(total?.bytes)}${kind}`;
  const summary = request.largest_first && omitted ? `${sums}; ${plural(omitted, "smaller row")} omitted` : sums;
  return [
    ui.table(["Name", ">Keys", ">Versions", ">Size", "Share"], cells),
    keyPager(
      [summary, contains && h("span", ". For a deleted key, see the ", history, ".")],
      params,
      request.largest_first ? undefined : next,
    ),
  ];
}

/** @param {View} view @param {Bytes} prefix */
async function matchTable({ params, signal }, prefix) {
  const [pattern, start] = [patternOf(params.search ?? ""), parseEscaped(params.start ?? "")];
  const { matches, searched, next } = await searchValues(prefix, pattern, start, signal);
  const rows = matches.map(({ key, excerpt }) => [entry(key, prefix), excerpt]);
  const summary = `${plural(rows.length, "match", "matches")} in ${plural(searched, "key")}.`;
  const title = next || start ? "No match in this part of the keys" : "No key or value matches";
  return [
    rows.length ? ui.table(["Name", "Value"], rows) : ui.empty("search", title),
    keyPager([summary, next && " More keys remain; Next searches them."], params, next && btoa(next)),
  ];
}

/** What a user sees in place of a prefix that it may not read. @param {AbortSignal} signal */
async function readableKeys(signal) {
  const rows = (await ownReadPermissions(signal)).map((permission) => [h("div.row", scope(permission))]);
  if (!rows.length) return ui.empty("user", "You may not read any key", "None of your roles grants that.");
  return [ui.notice("info", "You may not read all keys with this prefix."), ui.table(["Your roles may read"], rows)];
}

/** The keys of a permission that is no prefix. @param {View} view */
async function rangePage({ root, params, signal }) {
  const [from, to] = [parseEscaped(params.from ?? ""), parseEscaped(params.to ?? "")];
  const title = [ui.keyName(from), ...(to === "\0" ? [" and after"] : [" up to ", ui.keyName(to)])];
  const request = { key: btoa(from || "\0"), range_end: btoa(to), limit: ROWS_PER_PAGE + 1, keys_only: true };
  const { kvs = [], count: total } = await call("kv/range", { ...request, serializable: true }, signal);
  const rows = kvs.slice(0, ROWS_PER_PAGE).map(({ key, version }) => [entry(decode(key), ""), count(version)]);
  const next = kvs[ROWS_PER_PAGE] && rangeLink(decode(kvs[ROWS_PER_PAGE].key), to);
  const content = [ui.table(["Name", ">Versions"], rows), ui.pager(plural(total, "key"), { Next: next })];
  show(root, ui.heading(title, breadcrumbs("")), h("div.card", rows.length ? content : ui.empty("key", "No keys")));
}

/** @param {View["params"]} params */
function toolbar({ prefix, search, sort, values }) {
  const label = prefix ? "Search below this prefix" : "Search all keys";
  const inValues = h("input", { id: "values", type: "checkbox", checked: Boolean(values) });
  const form = ui.searchForm(label, search, (search) =>
    go(link("keys", { prefix, search, sort, values: inValues.checked ? "1" : "" })),
  );
  inValues.onchange = () => form.requestSubmit();
  const orders = {
    Name: link("keys", { prefix, search }),
    Size: link("keys", { prefix, search, sort: "size" }),
    "Old versions": link("keys", { prefix, search, sort: "history" }),
  };
  const order = sort === "history" ? "Old versions" : sort === "size" ? "Size" : "Name";
  return h(
    "header",
    form,
    h("label.row.muted.search-option", inValues, "Search values too"),
    !(values && search) && h("div.row.muted", "Sort by", ui.choices("switch", order, orders)),
  );
}

/** @param {View} view */
export async function keysPage(view) {
  const { root, params, signal } = view;
  if (params.to) return rangePage(view);
  const prefix = parseEscaped(params.prefix ?? "");
  const isLive = params.tab === "live";
  const tabs = { Browse: prefixLink(prefix), "Live changes": link("keys", { prefix: params.prefix, tab: "live" }) };
  const content = h("div.listing", ui.loading());

  show(
    root,
    ui.heading(
      prefix ? ui.keyName(prefix) : "Keys",
      prefix ? breadcrumbs(prefix) : "Each / in a key ends a level.",
      ui.button("Download", () => downloadPrefix(prefix, signal)),
      ui.button("Upload", () => uploadFile(prefix, signal)),
      prefix && ui.button("Delete prefix", () => deletePrefix(prefix, signal), "caution"),
      ui.button("Create key", () => createKey(prefix, signal), "primary"),
    ),
    announcement(signal),
    ui.choices("tabs", isLive ? "Live changes" : "Browse", tabs),
    isLive ? liveChanges(prefix, signal) : h("div.card", toolbar(params), content),
  );
  if (isLive) return;
  if (params.focus) document.getElementById("search")?.focus();
  const load = params.values && params.search ? matchTable : usageTable;
  const listing = load(view, prefix).catch((error) => {
    if (!isDenied(error)) throw error;
    return readableKeys(signal);
  });
  show(content, await listing.catch(ui.failure));
}
