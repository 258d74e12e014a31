// The part of a dialog that shows a plan of the member and writes it. It writes only the plan that it shows.

import { decode } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { explain, loading, notice } from "../lib/widgets.js";
import { previewOf } from "./preview.js";
import { complete, interruptedBy, newChange } from "./recent.js";
import { changeCount, writePlan } from "./write.js";

/** @import { Child } from "../lib/dom.js" */
/** @import { Outcome } from "./write.js" */
/** @typedef {{ change: import("./recent.js").Recent, outcome: Outcome, problem: Child }} Written */

/** Why a plan was not written completely, if so. @param {string} noun @param {Plan} plan @param {Outcome} outcome */
function problemOf(noun, plan, { written, isConflict, error, isUncertain }) {
  if (written === changeCount(plan)) return undefined;
  const cause = isConflict ? "A key has changed since the preview." : error ? explain(error) : "It was cancelled.";
  const doubt = isUncertain ? ", and the next transaction may have been" : "";
  const part = `${count(written)} of ${plural(changeCount(plan), "change")} were written${doubt}.`;
  return [h("strong", `The ${noun} has stopped. `), `${cause} ${part} Repeat it to write the rest.`];
}

/**
 * @param {object} options
 * @param {"Upload" | "Undo"} options.action
 * @param {() => Bytes} options.subject What the list of recent changes shows.
 * @param {(signal: AbortSignal) => Promise<Plan>} options.makePlan
 * @param {(plan: Plan) => Child} options.explainRefusal
 * @param {(plan: Plan, revision: Int64) => Promise<Child>} [options.verify] Says what the plan misses at a later
 *   revision, or now for 0.
 * @param {(written: Written) => void} options.onWritten Called if any key may have changed.
 * @param {AbortSignal} options.signal
 */
export function planPanel({ action, subject, makePlan, explainRefusal, verify, onWritten, signal }) {
  const noun = action.toLowerCase();
  const preview = h("div.problem", { "aria-live": "polite" });
  const progress = h("div.problem", { role: "status" });
  const tooEarly = notice("bad", "There is no preview. Nothing was written.");
  /** Absent unless its preview is shown. @type {Plan | undefined} */
  let shown;
  let latest = new AbortController();

  async function refresh() {
    latest.abort();
    latest = new AbortController();
    const own = AbortSignal.any([signal, latest.signal]);
    shown = undefined;
    show(preview, loading());

    try {
      const plan = await makePlan(own);
      const content = plan.refusal ? notice("bad", explainRefusal(plan)) : await previewOf(plan, noun, own);
      const isRepetition = await interruptedBy(plan);
      if (own.aborted) return;
      show(
        preview,
        isRepetition && notice("info", `This continues an interrupted ${noun}. Its undo includes both.`),
        content,
      );
      tooEarly.remove();
      if (!plan.refusal) shown = plan;
    } catch (error) {
      if (!own.aborted) show(preview, notice("bad", explain(error)));
    }
  }

  /** @param {...Child} cause */
  async function conflict(...cause) {
    await refresh();
    const advice = "Nothing was written. Check the new preview.";
    return notice("bad", h("strong", "Conflict: a key was changed. "), ...cause, advice);
  }

  /** What others have written between the transactions, if that matters. @param {Plan} plan @param {Outcome} outcome */
  async function missed(plan, { written, revisions }) {
    const last = revisions.at(-1) ?? "0";
    if (BigInt(last) - BigInt(plan.revision ?? 0) === BigInt(revisions.length)) return undefined;
    const difference = await verify?.(plan, last);
    if (!difference) return undefined;
    const done = h("strong", `The ${noun} has changed ${plural(written, "key")}, but it is not complete. `);
    return [done, h("span", difference), " Repeat it, and check the new preview."];
  }

  /** @param {AbortSignal} closed */
  async function submit(closed) {
    const plan = shown;
    if (!plan) return tooEarly;
    const difference = await verify?.(plan, "0");
    if (difference) return conflict(difference, " ");

    const interrupted = await interruptedBy(plan);
    if (!plan.txns.length) return interrupted && complete(interrupted);

    const first = decode(plan.txns[0].request.compare[0].key);
    const change = interrupted ?? newChange(action, subject() || first, first);
    const outcome = await writePlan(plan, change, closed, (written) =>
      show(progress, `${count(written)} of ${plural(changeCount(plan), "change")} are written.`),
    ).finally(() => show(progress));
    if (outcome.written || outcome.isUncertain) {
      const problem = problemOf(noun, plan, outcome) ?? (await missed(plan, outcome));
      if (!problem) complete(change);
      return onWritten({ change, outcome, problem });
    }

    if (outcome.error) return notice("bad", explain(outcome.error), " Nothing was written.");
    return outcome.isConflict ? conflict() : undefined;
  }
  return { content: [preview, progress], refresh, submit };
}
