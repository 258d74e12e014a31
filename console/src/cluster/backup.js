// Shows the age of the newest backup. The rules are those of the finding `no-backup` of `etcdctl doctor --production`.

import { visible } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { duration } from "../lib/format.js";
import { badge, card, facts } from "../lib/widgets.js";

/** The archive of an idle cluster can be five minutes old. */
const ARCHIVE_SECONDS_MAX = 15 * 60;
/** A daily snapshot may be an hour late. */
const SNAPSHOT_SECONDS_MAX = 25 * 3600;

/** Ages are in seconds, and infinite if no such backup is known. @param {Member[]} members */
export function backupState(members) {
  const seen = members.flatMap(({ observation }) => observation ?? []);
  /** @param {keyof Backups} field */
  const age = (field) =>
    Math.min(
      ...seen.flatMap(({ backups, counters }) =>
        backups?.[field] && counters ? Math.max(0, counters.time - backups[field]) : [],
      ),
    );
  const [archive, report] = [age("archive_time"), age("report_time")];
  // The snapshots of an archiver are no backup unless it can store them.
  const snapshot = age("snapshot_time") < report ? age("snapshot_time") : Number.POSITIVE_INFINITY;

  return {
    archive,
    snapshot,
    isRecent: archive <= ARCHIVE_SECONDS_MAX || snapshot <= SNAPSHOT_SECONDS_MAX,
    hasArchiver: Number.isFinite(report) || seen.some(({ archiver }) => archiver?.is_configured),
    failure: seen.map(({ archiver }) => archiver?.failure || archiver?.reported_failure).find(Boolean),
    uptime: Math.max(0, ...seen.map(({ counters }) => (counters?.started ? counters.time - counters.started : 0))),
  };
}

/** @param {number} seconds */
const ageText = (seconds) => (Number.isFinite(seconds) ? `${duration(seconds)} old` : "none known");

/** @param {ReturnType<typeof backupState>} state */
function advice({ isRecent, hasArchiver, failure, uptime }) {
  if (failure) return `The archiver fails: ${visible(failure)}. It tries again by itself.`;
  if (isRecent) return undefined;
  if (hasArchiver) return "The archiver has stored nothing recent. Its log, or that of its member, has the cause.";
  const known = `Members know only the backups of the last ${duration(uptime)}. `;
  return [known, "To archive every change, set ", h("code", "--archive-location"), "."];
}

/** @param {Member[]} members */
export function backupCard(members) {
  const state = backupState(members);
  const { archive, snapshot, isRecent, failure } = state;
  const text = advice(state);
  return card(
    "Backup",
    failure ? badge("warn", "failing") : isRecent ? badge("good", "recent") : badge("warn", "no recent backup"),
    h("div.backup", facts({ Archive: ageText(archive), Snapshot: ageText(snapshot) }), text && h("p.muted", text)),
  );
}
