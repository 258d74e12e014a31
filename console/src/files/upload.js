// The dialog that loads a file of keys, as `etcdctl load` does. It writes only the plan that it shows.

import { escapeKey, parseEscaped } from "../lib/bytes.js";
import { field, openDialog, option } from "../lib/dialog.js";
import { h, show } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { copyable, explain, keyName, loading, notice } from "../lib/widgets.js";
import { readFile } from "./format.js";
import { moveTo, planUpload } from "./plan.js";
import { previewOf } from "./preview.js";
import { undoCommand } from "./undo.js";
import { checkedBatches, split, writeBatches } from "./write.js";

/** @import { Plan } from "./plan.js" */

/** What was written, and how to undo it. @param {Plan} plan @param {import("./write.js").Outcome} outcome */
function report({ writes, revision }, { written, revisions, isConflict, error, isUncertain }) {
  const isComplete = written === writes.length;
  const cause = isConflict ? "A key has changed since the preview." : error ? explain(error) : "It was cancelled.";
  const doubt = isUncertain ? ", and the next transaction may have been" : "";
  const part = `${count(written)} of ${plural(writes.length, "change")} were written${doubt}.`;

  const before = revisions.length ? revisions[0] - 1n : BigInt(revision);
  const last = isUncertain ? undefined : revisions.at(-1);
  const isAlone = last === before + BigInt(revisions.length);
  const others = ` It also undoes what others have changed there ${last ? "during the upload" : "since"}.`;
  return notice(
    isComplete ? "good" : "bad",
    isComplete
      ? h("strong", `The upload has changed ${plural(written, "key")}.`)
      : [h("strong", "The upload has stopped. "), `${cause} ${part} Upload the file again to write the rest.`],
    h("p", "Until the next compaction, this command undoes it.", !isAlone && others),
    copyable(undoCommand(writes, before, last)),
  );
}

/** @param {Bytes | undefined} source @param {string} target */
const slashWarning = (source, target) =>
  source &&
  target &&
  source.endsWith("/") !== target.endsWith("/") &&
  notice("warn", "Only one of the two prefixes ends with a slash. The file has ", keyName(source), ".");

/**
 * @param {Bytes} prefix That of the page. Only keys below it can be deleted.
 * @param {AbortSignal} signal
 * @param {(report: Node) => void} onWritten Called if any key may have changed.
 */
export function uploadFile(prefix, signal, onWritten) {
  const chooser = h("input", { type: "file", required: true, onchange: onChosen });
  const target = h("input.name", { spellcheck: "false", oninput: () => refresh() });
  const targetField = h("div", { hidden: true }, field("Prefix, in place of the file's own", target));
  const checkbox = () => h("input", { type: "checkbox", onchange: () => refresh() });
  const [prunes, changesLeased, createsLeased] = [checkbox(), checkbox(), checkbox()];
  const preview = h("div.problem", { "aria-live": "polite" });
  const progress = h("div.problem", { role: "status" });
  const controls = h(
    "fieldset.page",
    field("A file from Download or etcdctl dump, or the output of etcdctl get -w json", chooser),
    targetField,
    prefix && option(prunes, "Delete the keys below ", keyName(prefix), " that the file lacks"),
    option(changesLeased, "Also change and delete keys with a lease. A changed key keeps its lease."),
    option(createsLeased, "Create the missing keys that had a lease, as permanent keys"),
  );

  /** @type {import("./format.js").KeyFile | undefined} */
  let file;
  /** Absent unless its preview is shown. @type {{ plan: Plan, transactions: number } | undefined} */
  let shown;
  let latest = new AbortController();

  /** @param {Plan} plan @param {number} transactions */
  function draw(plan, transactions) {
    shown = { plan, transactions };
    show(preview, slashWarning(file?.prefix, target.value), previewOf(plan, transactions));
  }

  /** A browser reports no change if the same path is chosen again, so the chooser gets a copy without a path. */
  function onChosen() {
    const copies = new DataTransfer();
    for (const chosen of chooser.files ?? []) copies.items.add(new File([chosen], chosen.name));
    chooser.files = copies.files;
    refresh(true);
  }

  async function refresh(isNewFile = false) {
    latest.abort();
    latest = new AbortController();
    const own = AbortSignal.any([signal, latest.signal]);
    const chosen = chooser.files?.[0];
    shown = undefined;
    if (isNewFile) [file, targetField.hidden] = [undefined, true];
    show(preview, chosen && loading());
    if (!chosen) return;

    try {
      if (!file) {
        const read = await readFile(chosen, prefix, own);
        own.throwIfAborted();
        [file, target.value, targetField.hidden] = [read, escapeKey(read.prefix ?? ""), read.prefix === undefined];
      }
      const moved = file.prefix === undefined ? file : moveTo(file, parseEscaped(target.value));
      const options = {
        prune: prunes.checked ? prefix : undefined,
        changesLeased: changesLeased.checked,
        createsLeased: createsLeased.checked,
      };
      const plan = await planUpload(moved, options, own);
      if (!own.aborted) draw(plan, split(plan.writes).length);
    } catch (error) {
      if (!own.aborted) show(preview, notice("bad", explain(error)));
    }
  }

  /** @param {AbortSignal} closed */
  async function write(closed) {
    if (!shown) return notice("bad", "There is no preview. Nothing was written.");
    const { plan, transactions } = shown;
    show(progress, "The cluster checks the sizes and the permissions…");
    const batches = await checkedBatches(plan.writes, closed);
    if (transactions === 1 && batches.length > 1) {
      draw(plan, batches.length);
      return notice("bad", "The cluster's limits do not allow one transaction. Nothing was written. Confirm again.");
    }

    const outcome = await writeBatches(batches, closed, (written) =>
      show(progress, `${count(written)} of ${plural(plan.writes.length, "change")} are written.`),
    );
    if (outcome.written || outcome.isUncertain) return onWritten(report(plan, outcome));
    if (outcome.error) return notice("bad", explain(outcome.error), " Nothing was written.");
    if (!outcome.isConflict) return undefined;
    await refresh();
    return notice("bad", h("strong", "Conflict: a key was changed. "), "Nothing was written. Check the new preview.");
  }

  /** @param {AbortSignal} closed */
  function submit(closed) {
    controls.disabled = true;
    return write(closed).finally(() => {
      controls.disabled = false;
      show(progress);
    });
  }
  openDialog({ title: "Upload keys", content: [controls, preview, progress], action: "Upload", signal, submit });
}
