// The versions of a key since the last compaction, with their differences. A watch from an old revision delivers them.

import { call, messageOf, watch } from "../lib/api.js";
import { decode, escapeKey, visible } from "../lib/bytes.js";
import { h, patch } from "../lib/dom.js";
import { count, number, size } from "../lib/format.js";
import { link } from "../lib/route.js";
import { badge, button, card, empty, explain, failure, loading, notice } from "../lib/widgets.js";
import { diffView } from "./diff.js";
import { revertKey } from "./edit.js";

const VERSIONS_MAX = 50;
/** Each compaction during the search restarts it. */
const ATTEMPTS_MAX = 5;
const SEARCH_MILLISECONDS = 30_000;
const DRAW_MILLISECONDS = 200;

/** @typedef {{ change: Change, before?: Change }} Step A change, and the one before it if that is known. */
/** @typedef {{ changes: Change[], compacted?: Int64, isCut?: boolean }} History The oldest change is first. */

/** @param {Base64} key @param {Int64 | number} revision @param {AbortSignal} signal */
const readAt = async (key, revision, signal, keys_only = false) =>
  (await call("kv/range", { key, revision, keys_only, serializable: true }, signal)).kvs?.[0];

/** @param {unknown} error */
function ignoreCompaction(error) {
  if (!/has been compacted/.test(messageOf(error))) throw error;
  return undefined;
}

/** Skips the old versions of a key that has many. @param {KeyValue | undefined} kv @param {AbortSignal} signal */
async function firstRevision(kv, signal) {
  if (number(kv?.version) <= VERSIONS_MAX) return 1;
  for (let step = 0; kv && step < VERSIONS_MAX; step++) {
    kv = await readAt(kv.key, number(kv.mod_revision) - 1, signal, true).catch(ignoreCompaction);
  }
  return number(kv?.mod_revision ?? 1);
}

/**
 * Fills `history`, and returns when it is complete: at the current version, or at a report of progress.
 *
 * @param {History} history @param {Base64} key @param {KeyValue | undefined} current @param {AbortSignal} signal
 */
async function search(history, key, current, signal) {
  const isComplete = () => current && number(history.changes.at(-1)?.kv.mod_revision) >= number(current.mod_revision);
  let start = await firstRevision(current, signal);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    for await (const [response] of watch({ key, start_revision: start }, signal)) {
      if (response.compact_revision) {
        history.compacted = response.compact_revision;
        break;
      }
      const changes = history.changes.concat(response.events ?? []);
      history.isCut ||= changes.length > VERSIONS_MAX;
      history.changes = changes.slice(-VERSIONS_MAX);
      if (isComplete() || response.watch_id === "-1") return;
    }
    // A compaction keeps the version that was current at its revision.
    const kv = await readAt(key, number(history.compacted), signal).catch(ignoreCompaction);
    history.changes = kv ? [{ kv }] : [];
    if (isComplete()) return;
    start = number(history.compacted) + 1;
  }
  throw new Error("The history was compacted repeatedly during the search.");
}

/**
 * The change that was the key's latest at a revision. Of the deletions, it finds only one at that very revision.
 *
 * @param {Base64} key @param {string} revision @param {AbortSignal} signal
 * @returns {Promise<Step>}
 */
async function stepAt(key, revision, signal) {
  if (!/^[1-9]\d{0,14}$/.test(revision)) throw new Error("A revision is a positive number.");
  const kv = await readAt(key, revision, signal);
  // The revision 0 stands for the latest one.
  const earlier = Math.max(1, number(kv?.mod_revision ?? revision) - 1);
  const old = await readAt(key, earlier, signal).catch(ignoreCompaction);
  if (!kv && !old) throw new Error("The key did not exist then.");
  return { change: kv ? { kv } : { type: "DELETE", kv: { key, mod_revision: revision } }, before: old && { kv: old } };
}

/** What happened, as a badge. @param {Change} change */
export function changeBadge({ type, kv }) {
  if (type === "DELETE") return badge("bad", "deleted");
  return kv.version === "1" ? badge("good", "created") : badge("info", "updated");
}

/**
 * The difference that one change made.
 *
 * @param {Step} step @param {KeyValue | undefined} current @param {AbortSignal} signal
 */
function details({ change, before }, current, signal) {
  const { type, kv } = change;
  // Reverting a deletion restores the version before it.
  const target = type === "DELETE" ? before?.kv : kv;
  const action =
    target && target.mod_revision !== current?.mod_revision
      ? button(type ? "Restore the deleted value" : "Revert to this version", () => revertKey(target, current, signal))
      : target && badge("", "current");
  const title = `Revision ${count(kv.mod_revision)}`;
  if (!target) return card(title, "", empty("clock", "The deleted value is no longer known"));
  const isUnknown = !before && kv.version !== "1";
  const note = isUnknown && h("footer.muted", "The value before this one is not known.");
  return card(title, action, diffView(decode(kv.key), decode(before?.kv.value), decode(kv.value)), note);
}

/**
 * A revision that the list of changes lacks, or the reason why it cannot be shown.
 *
 * @param {Base64} key @param {string} revision @param {KeyValue | undefined} current @param {AbortSignal} signal
 */
async function unlisted(key, revision, current, signal) {
  try {
    const step = await stepAt(key, revision, signal);
    const isEarlier = step.change.kv.mod_revision !== revision;
    const note = `The key did not change at revision ${count(revision)}. This is the version that it had then.`;
    return h("div.page", isEarlier && notice("info", note), details(step, current, signal));
  } catch (error) {
    return h("div.card", empty("clock", `Revision ${visible(revision)} cannot be shown`, explain(error)));
  }
}

/**
 * @param {Bytes} key
 * @param {KeyValue | undefined} current
 * @param {string | undefined} revision The selected change. The default is the latest.
 * @param {AbortSignal} signal
 */
export function historyView(key, current, revision, signal) {
  const root = h("div", loading());
  /** @type {History} */
  const history = { changes: [] };
  const selectedChange = () => history.changes.findLast(({ kv }) => !revision || kv.mod_revision === revision);

  /** @param {string} status @param {Node} otherwise Stands for a selected revision that is not in the list. */
  function draw(status, otherwise = h("div.card", loading())) {
    const { changes, compacted, isCut } = history;
    const selected = selectedChange();
    const limit = isCut
      ? `Only the latest ${VERSIONS_MAX} changes are shown. `
      : compacted && `Changes before revision ${count(compacted)} are compacted. `;
    if (!selected && !revision) return patch(root, h("div.card", empty("clock", "No versions found", limit, status)));
    const items = changes.toReversed().map((change) => {
      const { mod_revision, value } = change.kv;
      const href = link("key", { name: escapeKey(key), tab: "history", revision: mod_revision });
      const bytes = !change.type && h("span.muted", size(decode(value).length));
      const attributes = { href, "aria-current": change === selected && "true" };
      return h("li", h("a", attributes, h("strong", count(mod_revision)), changeBadge(change), bytes));
    });
    const footer = (limit || status) && h("footer.muted", limit, status);
    const versions = card("Revisions", "", h("ol.versions", items), footer);
    const step = selected && { change: selected, before: changes[changes.indexOf(selected) - 1] };
    patch(root, h("div.history", versions, step ? details(step, current, signal) : otherwise));
  }

  /** @type {Change[] | undefined} */
  let drawn;
  const timer = setInterval(() => {
    if (drawn !== history.changes && (!current || history.changes.length)) draw("The search continues…");
    drawn = history.changes;
  }, DRAW_MILLISECONDS);

  async function load() {
    const timeout = AbortSignal.timeout(SEARCH_MILLISECONDS);
    let status = "";
    try {
      await search(history, btoa(key), current, AbortSignal.any([signal, timeout]));
    } catch (error) {
      if (!timeout.aborted) throw error;
      status = "The search ended after 30 seconds.";
    }
    draw(status, revision && !selectedChange() ? await unlisted(btoa(key), revision, current, signal) : undefined);
  }
  load()
    .catch((error) => patch(root, failure(error)))
    .then(() => {
      clearInterval(timer);
      // The user chose this revision, and continues from it with the keyboard.
      const chosen = revision && root.querySelector(".versions [aria-current]");
      if (chosen instanceof HTMLElement && document.activeElement?.matches("h1")) chosen.focus();
    });
  return root;
}
