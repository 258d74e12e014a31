// The page Recent changes: what this user has changed in this browser, and the way back.

import { h, show } from "../lib/dom.js";
import { clock, count, date } from "../lib/format.js";
import { badge, empty, heading, keyName, table } from "../lib/widgets.js";
import { recentChanges } from "./recent.js";
import { announcement, undoButton } from "./undo.js";

/** @param {import("../lib/route.js").View} view */
export async function changesPage({ root, signal }) {
  const rows = recentChanges().map((change) => [
    `${date(change.time)}, ${clock(change.time)}`,
    h(
      "div.row",
      change.action,
      change.unfinished && badge("warn", "interrupted"),
      change.isUndone && badge("", "undone"),
    ),
    keyName(change.subject),
    count(change.keys),
    undoButton(change, signal),
  ]);
  const none = empty("undo", "No changes", "What you change in this browser is listed here until you log out.");
  show(
    root,
    heading("Recent changes", "An undo works until the next compaction, and skips the keys that have changed again."),
    announcement(signal),
    h("div.card", rows.length ? table(["Time", "Change", "Key or prefix", ">Keys", ">Way back"], rows) : none),
  );
}
