// The figures of the charts. Members record them coarsely for a day, and the tab measures them each second.
// All times are in seconds since 1970, by the clock of the member that serves the console.

import { number } from "../lib/format.js";

/** @typedef {ReturnType<typeof fromRecord>} Sample It covers the `seconds` before `time`. */

/** The tab keeps its own samples for this long. A chart of a longer time is too narrow for them. */
export const LIVE_SECONDS = 300;
/** Members answer with about as many. */
const SAMPLES_PER_CHART = 360;
/** The part of a recorded sample that the tab must have measured to replace it. */
const COVERAGE_MIN = 0.8;

/** @param {RecordedSample} sample */
export const fromRecord = ({ time, seconds, rates = {}, size_bytes, size_in_use_bytes }) => ({
  time,
  seconds,
  reads: number(rates.reads),
  writes: number(rates.writes),
  events: number(rates.events),
  request: number(rates.request_p99),
  sync: number(rates.sync_p99),
  size: number(size_bytes),
  used: number(size_in_use_bytes),
});

/** @param {Sample[]} samples @param {(sample: Sample) => number} term */
const sum = (samples, term) => samples.reduce((total, sample) => total + term(sample), 0);

/**
 * Rates are added by their weights. Latencies and sizes are the largest.
 *
 * @param {Sample[]} parts @param {number} time @param {number} seconds @param {(part: Sample) => number} weight
 * @returns {Sample}
 */
function combine(parts, time, seconds, weight) {
  /** @param {keyof Sample} field */
  const total = (field) => sum(parts, (part) => part[field] * weight(part));
  /** @param {keyof Sample} field */
  const largest = (field) => Math.max(0, ...parts.map((part) => part[field]));
  return {
    time,
    seconds,
    reads: total("reads"),
    writes: total("writes"),
    events: total("events"),
    request: largest("request"),
    sync: largest("sync"),
    size: largest("size"),
    used: largest("used"),
  };
}

/** The sample of all members. @param {Member[]} members @param {number} time @param {number} seconds */
export function fromSurvey(members, time, seconds) {
  const parts = members.map(({ rates, observation }) => fromRecord({ ...observation, rates, time, seconds }));
  return combine(parts, time, seconds, () => 1);
}

/**
 * Averages the samples of each `step` seconds, so that one second does not set the scale of a day.
 *
 * @param {Sample[]} samples @param {number} step
 */
function coarsen(samples, step) {
  /** @type {Map<number, Sample[]>} */
  const groups = new Map();
  for (const sample of samples) {
    const index = Math.floor(sample.time / step);
    groups.set(index, [...(groups.get(index) ?? []), sample]);
  }
  return [...groups.values()].map((parts) => {
    const seconds = sum(parts, (part) => part.seconds);
    return combine(parts, parts[parts.length - 1].time, seconds, (part) => part.seconds / seconds);
  });
}

/**
 * The samples for a chart of `span` seconds, oldest first. No moment occurs twice.
 *
 * @param {Sample[]} recorded @param {Sample[]} live @param {number} span
 */
export function join(recorded, live, span) {
  const isShort = span <= LIVE_SECONDS;
  /** @param {Sample} outer @param {Sample} inner */
  const contains = (outer, inner) => outer.time - outer.seconds < inner.time && inner.time <= outer.time;
  /** @param {Sample} outer */
  const coverage = (outer) => sum(live, (inner) => (contains(outer, inner) ? inner.seconds : 0)) / outer.seconds;

  const kept = isShort ? recorded.filter((sample) => coverage(sample) < COVERAGE_MIN) : recorded;
  const rest = live.filter((inner) => !kept.some((outer) => contains(outer, inner)));
  // The span of a young cluster grows each second. Whole powers of two keep the groups in place.
  const step = 2 ** Math.ceil(Math.log2(span / SAMPLES_PER_CHART));
  return kept.concat(isShort ? rest : coarsen(rest, step)).sort((a, b) => a.time - b.time);
}
