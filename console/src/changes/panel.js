// The part of a dialog that shows a plan of the member and writes it. It writes only the plan that it shows.

import { decode } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { explain, loading, notice } from "../lib/widgets.js";
import { previewOf } from "./preview.js";
import { interruptedBy, newChange } from "./recent.js";
import { changeCount, writePlan } from "./write.js";

/** @import { Child } from "../lib/dom.js" */
/** @import { Outcome } from "./write.js" */
/** @typedef {{ change: import("./recent.js").Recent, plan: Plan, outcome: Outcome, problem: Child }} Written */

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
 * @param {(written: Written) => Promise<void> | void} options.onWritten Called if any key may have changed.
 * @param {AbortSignal} options.signal
 */
export function planPanel({ action, subject, makePlan, explainRefusal, onWritten, signal }) {
  const noun = action.toLowerCase();
  const preview = h("div.problem", { "aria-live": "polite" });
  const progress = h("div.problem", { role: "status" });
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
      if (own.aborted) return;
      show(preview, content);
      if (!plan.refusal) shown = plan;
    } catch (error) {
      if (!own.aborted) show(preview, notice("bad", explain(error)));
    }
  }

  /** @param {AbortSignal} closed */
  async function submit(closed) {
    const plan = shown;
    if (!plan) return notice("bad", "There is no preview. Nothing was written.");
    if (!plan.txns.length) return undefined;

    const change =
      (await interruptedBy(plan)) ?? newChange(action, subject(), decode(plan.txns[0].request.compare[0].key));
    const outcome = await writePlan(plan, change, closed, (written) =>
      show(progress, `${count(written)} of ${plural(changeCount(plan), "change")} are written.`),
    ).finally(() => show(progress));
    if (outcome.written || outcome.isUncertain) {
      return onWritten({ change, plan, outcome, problem: problemOf(noun, plan, outcome) });
    }

    if (outcome.error) return notice("bad", explain(outcome.error), " Nothing was written.");
    if (!outcome.isConflict) return undefined;
    await refresh();
    return notice("bad", h("strong", "Conflict: a key was changed. "), "Nothing was written. Check the new preview.");
  }
  return { content: [preview, progress], refresh, submit };
}
