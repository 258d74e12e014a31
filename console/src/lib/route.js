// Builds and reads the links of views, such as `#/keys?prefix=/app/`. Opening a link never changes data.

import { escapeKey } from "./bytes.js";

/**
 * What a page gets. The signal aborts when the user leaves.
 *
 * @typedef {{ root: HTMLElement, params: Record<string, string | undefined>, signal: AbortSignal }} View
 */

/** Empty parameters are omitted. @param {string} page @param {Record<string, string | undefined>} params */
export function link(page, params = {}) {
  const query = Object.entries(params).flatMap(([name, value]) =>
    value ? `${name}=${encodeURIComponent(value).replaceAll("%2F", "/")}` : [],
  );
  return query.length ? `#/${page}?${query.join("&")}` : `#/${page}`;
}

/** @param {Bytes} key @param {string} [tab] */
export const keyLink = (key, tab) => link("key", { name: escapeKey(key), tab });

/** @param {Bytes} prefix */
export const prefixLink = (prefix) => link("keys", { prefix: escapeKey(prefix) });

/** The keys from `from` up to `to`, without `to`. @param {Bytes} from @param {Bytes} to */
export const rangeLink = (from, to) => link("keys", { from: escapeKey(from), to: escapeKey(to) });

export function currentRoute() {
  const [, page, query] = /^#?\/?([^?]*)(.*)/s.exec(location.hash) ?? [];
  return { page: page || "cluster", params: Object.fromEntries(new URLSearchParams(query)) };
}

/** Opens a view. The current one is loaded again. */
export function go(hash = location.hash) {
  if (hash === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = hash;
}
