// Remembers the surveys of this tab: the latest one, and the samples of the last minutes.

import { number } from "../lib/format.js";
import { fromSurvey, LIVE_SECONDS } from "./samples.js";

/** @import { Tone } from "../lib/widgets.js" */

/** The surveys of a hidden or disconnected tab are further apart. The members' records fill that gap. */
const SAMPLE_SECONDS_MAX = 8;
/** Under load a healthy follower is always a few entries behind. */
const LAG_HEALTHY_MAX = 1000;

export const monitor = {
  /** @type {Survey | undefined} */
  survey: undefined,
  /** When it arrived, in milliseconds since 1970 by the browser's clock. */
  time: 0,
  /** The same in seconds by the serving member's clock, which is that of all samples and events. */
  now: 0,
  /** Why the latest survey failed, if it did. @type {unknown} */
  error: undefined,
  /** The oldest first. @type {import("./samples.js").Sample[]} */
  samples: [],
  /** The ids of the members that are catching up. @type {Set<Int64>} */
  behind: new Set(),
};
const updates = new EventTarget();

/** Calls `draw` now and after each survey. @param {AbortSignal} signal @param {(survey: Survey) => void} draw */
export function onSurvey(signal, draw) {
  const update = () => monitor.survey && draw(monitor.survey);
  updates.addEventListener("survey", update, { signal });
  update();
}

/** The largest value that any member reports. @param {Survey} survey @param {keyof Observation} field */
export const largest = (survey, field) =>
  Math.max(0, ...survey.members.map(({ observation }) => Number(observation?.[field] ?? 0)));

export const servingMember = () => monitor.survey?.members.find(({ id }) => id === monitor.survey?.header?.member_id);

/** @returns {{ tone: Tone, label: string }} */
export function health() {
  if (monitor.error) return { tone: "bad", label: "No connection" };
  if (!monitor.survey) return { tone: "info", label: "Connecting" };
  const { leader, available = 0, quorum = 0, findings = [] } = monitor.survey.diagnosis;
  if (!leader) return { tone: "bad", label: available < quorum ? "No quorum" : "No leader" };
  if (findings.some(({ severity }) => severity === "CRITICAL")) return { tone: "bad", label: "Critical" };
  if (findings.some(({ severity }) => severity)) return { tone: "warn", label: "Degraded" };
  return { tone: "good", label: "Healthy" };
}

/** A member that has fallen behind counts as such until half of the healthy lag remains. @param {Member} member */
const isBehind = ({ id, lag }) => number(lag) > (monitor.behind.has(id) ? LAG_HEALTHY_MAX / 2 : LAG_HEALTHY_MAX);

/** @param {Survey} survey */
export function record(survey) {
  const { members } = survey;
  const behind = new Set(members.filter(isBehind).map(({ id }) => id));
  Object.assign(monitor, { survey, behind, time: Date.now(), error: undefined });

  const now = servingMember()?.observation?.counters?.time ?? monitor.time / 1000;
  const seconds = now - monitor.now;
  // The first survey has no rates, and the clock may have been set back.
  const isMeasured = members.some(({ rates }) => rates) && seconds > 0 && seconds <= SAMPLE_SECONDS_MAX;
  monitor.samples = monitor.samples.filter(({ time }) => now - LIVE_SECONDS < time && time <= now);
  if (isMeasured) monitor.samples.push(fromSurvey(members, now, seconds));
  monitor.now = now;

  updates.dispatchEvent(new Event("survey"));
}

export function forgetSurveys() {
  Object.assign(monitor, { survey: undefined, error: undefined, samples: [], behind: new Set() });
}

/** @param {unknown} error */
export function recordFailure(error) {
  monitor.error = error;
  updates.dispatchEvent(new Event("survey"));
}

/** How a member's state is shown. @param {Member} member @returns {{ tone: Tone, label: string }} */
export function stateOf({ id, state, error, is_replica }) {
  if (!state) return { tone: "bad", label: "Unreachable" };
  if (state === "LEADER") return { tone: "info", label: "Leader" };
  if (state === "NO_LEADER") return { tone: "warn", label: "No leader" };
  if (state === "CONNECTED") return error ? { tone: "warn", label: "No answer" } : { tone: "good", label: "Connected" };
  if (monitor.behind.has(id)) return { tone: "warn", label: "Catching up" };
  if (is_replica) return { tone: "good", label: "Replica" };
  return { tone: "good", label: state === "LEARNER" ? "Learner" : "Follower" };
}
