// The dialog that undoes a recent change, and the report of a change with its way back.

import { monitor } from "../cluster/monitor.js";
import { plan } from "../lib/api.js";
import { visible } from "../lib/bytes.js";
import { openDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { go } from "../lib/route.js";
import { onSessionEnd } from "../lib/session.js";
import { button, keyName, notice, saveFile } from "../lib/widgets.js";
import { planPanel } from "./panel.js";
import { markUndone } from "./recent.js";

/** @import { Child } from "../lib/dom.js" */
/** @import { Recent } from "./recent.js" */

/**
 * It stays while its view is drawn again, as after a reconnection.
 *
 * @type {{ link: string, change: Recent, tone: "good" | "bad", text: Child } | undefined}
 */
let latest;
onSessionEnd(() => {
  latest = undefined;
});

/**
 * Opens a view with the report of a change, if there was one.
 *
 * @param {string} link @param {Recent | undefined} change @param {Child} text @param {"good" | "bad"} [tone]
 */
export function announce(link, change, text, tone = "good") {
  latest = change && { link, change, tone, text };
  go(link);
}

/** That report, if this is its view. @param {AbortSignal} signal */
export function announcement(signal) {
  if (latest?.link !== location.hash || latest.change.user !== (monitor.survey?.user ?? "")) latest = undefined;
  if (!latest) return undefined;
  const { tone, text, change } = latest;
  return notice(tone, h("div.row", h("span", text), undoButton(change, signal)));
}

/** @param {Recent} change @param {AbortSignal} signal */
export const undoButton = (change, signal) => button("Undo", () => openUndo(change, signal));

/** @param {Recent} undone @param {AbortSignal} signal */
function openUndo(undone, signal) {
  const { action, subject, key, record } = undone;
  /** @param {Plan} refused */
  const explainRefusal = ({ refusal, needs_etcdctl }) => [
    `This cannot be undone: ${visible(refusal ?? "")}. `,
    needs_etcdctl && "Save its record, and give that to etcdctl revert --record. ",
    needs_etcdctl && button("Save record", () => saveFile("undo.txt", record)),
  ];
  const { content, refresh, submit } = planPanel({
    action: "Undo",
    subject: () => subject,
    makePlan: (own) => plan("undo", { key: btoa(key) }, record, own),
    explainRefusal,
    onWritten({ change, outcome, problem }) {
      if (!problem) markUndone(undone);
      const text = problem ?? h("strong", `The undo has changed ${plural(outcome.written, "key")}.`);
      announce(location.hash, change, text, problem ? "bad" : "good");
    },
    signal,
  });
  openDialog({
    title: "Undo",
    content: [h("p", `${action} `, keyName(subject)), ...content],
    action: "Undo",
    signal,
    submit,
  });
  refresh();
}
