// Remembers the surveys of this tab: the latest one, samples for the charts, and the events between them.

import { visible } from "../lib/bytes.js";
import { count, number, plural } from "../lib/format.js";

/** @import { Tone } from "../lib/widgets.js" */
/** @typedef {ReturnType<typeof sample>} Sample */
/** @typedef {{ time: number, tone: Tone, text: string }} ClusterEvent */

export const SAMPLES_MAX = 300;
const EVENTS_MAX = 50;
/** Under load a healthy follower is always a few entries behind. */
const LAG_HEALTHY_MAX = 1000;

export const monitor = {
  /** @type {Survey | undefined} */
  survey: undefined,
  time: 0,
  /** Why the latest survey failed, if it did. @type {unknown} */
  error: undefined,
  /** @type {Sample[]} */
  samples: [],
  /** The newest first. @type {ClusterEvent[]} */
  events: [],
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

/** Rates are summed over the members. Latencies and sizes are the largest. @param {Survey} survey */
function sample(survey) {
  /** @param {keyof Rates} field */
  const values = (field) => survey.members.map(({ rates }) => rates?.[field] ?? 0);
  /** @param {keyof Rates} field */
  const sum = (field) => values(field).reduce((total, value) => total + value, 0);
  return {
    time: Date.now(),
    reads: sum("reads"),
    writes: sum("writes"),
    events: sum("events"),
    request: Math.max(...values("request_p99")),
    sync: Math.max(...values("sync_p99")),
    size: largest(survey, "size_bytes"),
    used: largest(survey, "size_in_use_bytes"),
  };
}

/** @param {Tone} tone @param {string} text */
function log(tone, text) {
  monitor.events = [{ time: Date.now(), tone, text: visible(text) }, ...monitor.events].slice(0, EVENTS_MAX);
}

/** @param {Member | undefined} before @param {Member} member */
function logMember(before, member) {
  const { id, name, state, lag, observation } = member;
  const isBack = before && !before.observation && observation;
  if (!before) log("info", `${name} was added`);
  else if (before.state && !state) log("bad", `${name} is unreachable`);
  else if (isBack) log("info", `${name} is reachable again`);

  if (!observation) monitor.behind.delete(id);
  else if (!monitor.behind.has(id) && (number(lag) > LAG_HEALTHY_MAX || isBack)) {
    monitor.behind.add(id);
    if (number(lag) > 0) log("warn", `${name} is catching up, ${plural(lag, "entry", "entries")} behind`);
  }
  const hasLeader = state !== "NO_LEADER";
  if (hasLeader && number(lag) <= LAG_HEALTHY_MAX / 2 && monitor.behind.delete(id)) {
    log("good", `${name} has caught up at index ${count(observation?.applied)}`);
  }
}

/** @param {Survey} before @param {Survey} survey */
function logChanges(before, survey) {
  const known = new Map(before.members.map((member) => [member.id, member]));
  for (const member of survey.members) {
    logMember(known.get(member.id), member);
    known.delete(member.id);
  }
  for (const { name } of known.values()) log("info", `${name} was removed`);

  const { leader, available = 0, quorum = 0 } = survey.diagnosis;
  const old = before.diagnosis;
  const hadQuorum = number(old.available) >= number(old.quorum);
  /** @param {Survey} survey */
  const term = ({ members }) => members.find(({ state }) => state === "LEADER")?.observation?.term;
  if (available < quorum && hadQuorum) log("bad", "The quorum is lost");
  else if (!leader && old.leader) log("warn", "There is no leader; an election is in progress");
  if (leader && term(survey) && (leader !== old.leader || term(survey) !== term(before))) {
    log("good", `${leader} is elected leader in term ${term(survey)}`);
  }
}

/** @param {Survey} survey */
export function record(survey) {
  if (monitor.survey) logChanges(monitor.survey, survey);
  // The first survey has no rates.
  if (survey.members.some(({ rates }) => rates)) {
    monitor.samples = [...monitor.samples, sample(survey)].slice(-SAMPLES_MAX);
  }
  Object.assign(monitor, { survey, time: Date.now(), error: undefined });
  updates.dispatchEvent(new Event("survey"));
}

/** @param {unknown} error */
export function recordFailure(error) {
  monitor.error = error;
  updates.dispatchEvent(new Event("survey"));
}

/** How a member's state is shown. @param {Member} member @returns {{ tone: Tone, label: string }} */
export function stateOf({ id, state, error }) {
  if (!state) return { tone: "bad", label: "Unreachable" };
  if (state === "LEADER") return { tone: "info", label: "Leader" };
  if (state === "NO_LEADER") return { tone: "warn", label: "No leader" };
  if (state === "CONNECTED") return error ? { tone: "warn", label: "No answer" } : { tone: "good", label: "Connected" };
  if (monitor.behind.has(id)) return { tone: "warn", label: "Catching up" };
  return { tone: "good", label: state === "LEARNER" ? "Learner" : "Follower" };
}
