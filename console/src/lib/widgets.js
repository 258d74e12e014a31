// The parts that pages share: headings, cards, tables, tabs and the empty, loading and error states.

import { isDenied, isUnavailable, messageOf, needsLogin, poll } from "./api.js";
import { escapeKey, visible } from "./bytes.js";
import { h, patch, svg } from "./dom.js";
import { cut, plural } from "./format.js";
import { icon } from "./icons.js";
import { currentRoute, go, link } from "./route.js";

/** @import { Child } from "./dom.js" */
/** @typedef {"good" | "warn" | "bad" | "info"} Tone */

const NAME_LENGTH_MAX = 160;
/** The browser reads a file's URL only after the click has returned. */
const URL_MILLISECONDS = 60_000;

/** @param {Child} title @param {Child} subtitle @param {...Child} actions */
export const heading = (title, subtitle, ...actions) =>
  h("header.heading", h("div", h("h1", { tabindex: -1 }, title), h("div.muted", subtitle)), h("div.row", ...actions));

/** @param {string} title @param {Child} aside @param {...Child} content */
export const card = (title, aside, ...content) =>
  h("section.card", { "aria-label": title }, h("header", h("h2", title), h("div.row.muted", aside)), ...content);

/** @param {Tone | ""} tone @param {string} text */
export const badge = (tone, text) => h(`span.badge.${tone}`, text);

/** @param {Tone} tone @param {...Child} content */
export const notice = (tone, ...content) =>
  h(`div.notice.${tone}`, { role: tone === "bad" ? "alert" : "status" }, icon(tone), h("div", ...content));

/** @param {string} label @param {() => unknown} onclick */
export const button = (label, onclick, kind = "") =>
  h("button", { type: "button", class: `button ${kind}`, onclick }, label);

/** Labelled figures in a row. @param {Record<string, Child>} figures */
export const facts = (figures) =>
  h(
    "dl.facts",
    Object.entries(figures).map(([label, value]) => h("div", h("dt", label), h("dd", value))),
  );

/** A key or prefix in a list. A long one is cut. @param {Bytes} bytes */
export const keyName = (bytes) => h("span.name", cut(escapeKey(bytes.slice(0, 4 * NAME_LENGTH_MAX)), NAME_LENGTH_MAX));

/** @param {number} fraction From 0 to 1. */
export const bar = (fraction) =>
  svg("svg.bar", { "aria-hidden": "true" }, svg("rect", { width: `${Math.min(100, 100 * fraction || 0)}%` }));

/** @param {string[]} columns A leading `>` aligns a column to the right. @param {Child[][]} rows */
export function table(columns, rows) {
  const align = columns.map((column) => ({ class: column.startsWith(">") ? "number" : undefined }));
  const head = columns.map((column, index) => h("th", align[index], { scope: "col" }, column.replace(/^>/, "")));
  const body = rows.map((cells) => h("tr", ...cells.map((cell, index) => h("td", align[index], cell))));
  return h("div.scroll", h("table", h("thead", h("tr", head)), h("tbody", body)));
}

/** @param {"tabs" | "switch"} kind @param {string} current @param {Record<string, string>} links By label. */
export function choices(kind, current, links) {
  const anchors = Object.entries(links).map(([label, href]) =>
    h("a", { href, id: `${kind}-${label.replaceAll(" ", "-")}`, "aria-current": label === current && "true" }, label),
  );
  return h(`div.${kind}`, anchors);
}

/**
 * The key `/` moves the focus to it.
 *
 * @param {string} label @param {string | undefined} value @param {(text: string) => void} onSearch
 */
export function searchForm(label, value, onSearch) {
  const input = h("input", { id: "search", type: "search", value, placeholder: label, "aria-label": label });
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    onSearch(input.value);
  }
  return h("form.search", { role: "search", onsubmit }, icon("search"), input, h("kbd", "/"));
}

/** @param {Child} summary @param {Record<string, string | false | undefined>} links By label. */
export function pager(summary, links, id = "page") {
  const anchors = Object.entries(links).map(([label, href]) =>
    h("a.button", href ? { href, id: `${id}-${label}` } : { "aria-disabled": "true" }, label),
  );
  return h("footer", h("span.muted", summary), Object.values(links).some(Boolean) && h("div.row", anchors));
}

/** @param {import("./icons.js").Icon} name @param {string} title @param {...Child} text */
export const empty = (name, title, ...text) => h("div.state", icon(name), h("strong", title), h("p", ...text));

export const loading = () => h("div.state.loading", { role: "status" }, h("span.spinner"), "Loading…");

/** One sentence about an error, with the remedy if there is one. @param {unknown} error */
export function explain(error) {
  if (isDenied(error)) return "Permission denied. Your roles do not allow this request.";
  if (needsLogin(error)) return "This request needs a login, and a login needs a quorum.";
  const message = visible(messageOf(error));
  return isUnavailable(error) ? `${message}. The cluster may have no quorum; see the Cluster page.` : message;
}

/** @param {unknown} error */
export const failure = (error) =>
  h(
    "div.state.bad",
    { role: "alert", "data-needs-quorum": isUnavailable(error) },
    icon("bad"),
    h("strong", "This view cannot be loaded"),
    h("p", explain(error)),
    button("Try again", () => go()),
  );

/** Makes the browser download a text. @param {string} name @param {string} text */
export function saveFile(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), URL_MILLISECONDS);
}

/** Text with a button that copies it. @param {string} text */
export function copyable(text) {
  /** @param {Event} event */
  async function onclick(event) {
    const target = /** @type {HTMLElement} */ (event.currentTarget);
    getSelection()?.selectAllChildren(target.previousSibling ?? target);
    // The clipboard API is absent on plain HTTP, except on localhost.
    await navigator.clipboard?.writeText(text).catch(() => {});
    if (!navigator.clipboard) document.execCommand("copy");
    target.textContent = "Copied";
  }
  return h("div.copyable", h("code", text), h("button.button", { type: "button", onclick }, "Copy"));
}

/**
 * The part of a list that the parameter `page` selects, and its pager.
 *
 * @template T
 * @param {T[]} all @param {number} perPage @param {string} noun
 */
export function pageOf(all, perPage, noun, parameter = "page") {
  const { page, params } = currentRoute();
  const last = Math.max(1, Math.ceil(all.length / perPage));
  const current = Math.min(last, Math.max(1, Number.parseInt(params[parameter], 10) || 1));
  /** @param {number} target */
  const to = (target) => target >= 1 && target <= last && link(page, { ...params, [parameter]: `${target}` });
  const summary = plural(all.length, noun) + (last > 1 ? `, page ${current} of ${last}` : "");
  return {
    items: all.slice((current - 1) * perPage, current * perPage),
    footer: pager(summary, { Previous: to(current - 1), Next: to(current + 1) }, parameter),
  };
}

/**
 * Loads content into an element repeatedly, until the signal aborts. It returns after the first time.
 *
 * @param {Element} target @param {number} milliseconds @param {AbortSignal} signal @param {() => Promise<Child>} load
 */
export const keepLoading = (target, milliseconds, signal, load) =>
  new Promise((resolve) =>
    poll(milliseconds, signal, async () => {
      patch(target, await load().catch((error) => h("div.card", failure(error))));
      resolve(undefined);
    }),
  );
