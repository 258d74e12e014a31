// Chooses what the charts show of a period: the range of time, the samples in it, and a few markers for its events.

import { call } from "../lib/api.js";
import { pending } from "../login.js";
import { monitor, onSurvey } from "./monitor.js";
import { fromRecord, join } from "./samples.js";

/** @import { Sample } from "./samples.js" */
/** @typedef {typeof PERIODS[number]} Period */
/** @typedef {{ time: number, events: ClusterEvent[] }} Marker The most important event is first, and sets the time. */
/** @typedef {ReturnType<typeof timeline>} Timeline */

export const PERIODS = [
  { name: "5m", label: "5 minutes", seconds: 300 },
  { name: "1h", label: "1 hour", seconds: 3600 },
  { name: "1d", label: "1 day", seconds: 86_400 },
];
const SPAN_SECONDS_MIN = 60;
/** The least distance of two markers, as a part of the chart's width. */
const MARKER_DISTANCE = 1 / 20;
const RELOAD_MILLISECONDS = 60_000;
const RETRY_MILLISECONDS = 5000;

/** A change of the leader has a cause, and explains the events around it. @param {ClusterEvent} event */
const importance = ({ cause, severity }) => (severity === "CRITICAL" ? 4 : severity ? 1 : 0) + (cause ? 2 : 0);

/** Events that are too close to tell apart share a marker. @param {ClusterEvent[]} events @param {number} span */
function markersOf(events, span) {
  /** @type {Marker[]} */
  const markers = [];
  for (const event of events.toSorted((a, b) => importance(b) - importance(a) || b.time - a.time)) {
    const near = markers.find(({ time }) => Math.abs(time - event.time) < span * MARKER_DISTANCE);
    if (near) near.events.push(event);
    else markers.push({ time: event.time, events: [event] });
  }
  return markers.sort((a, b) => a.time - b.time);
}

/**
 * The range begins with the first sample or event of the period, so that a young cluster fills its charts.
 *
 * @param {Period} period @param {number} end
 * @param {Sample[]} recorded @param {Sample[]} live @param {ClusterEvent[]} allEvents
 */
export function timeline(period, end, recorded, live, allEvents) {
  /** @param {{ time: number }} item */
  const isInPeriod = ({ time }) => time > end - period.seconds;
  const [older, events] = [recorded.filter(isInPeriod), allEvents.filter(isInPeriod)];
  const starts = [...older, ...live].map(({ time, seconds }) => time - seconds);
  const first = Math.min(end - SPAN_SECONDS_MIN, events[0]?.time ?? end, ...starts);
  const span = Math.min(period.seconds, end - first);

  const samples = join(older, live, span);
  return { start: end - span, end, samples, latest: live.at(-1), markers: markersOf(events, span) };
}

/**
 * Loads the samples that the members have recorded, now and each minute. They are too many for every survey.
 *
 * @param {Period} period @param {AbortSignal} signal @param {() => void} onLoad
 */
export function keepRecords(period, signal, onLoad) {
  /** @type {{ samples: Sample[], error?: unknown }} */
  const records = { samples: [] };
  let due = 0;

  onSurvey(signal, async () => {
    if (monitor.error || performance.now() < due) return;
    due = Number.POSITIVE_INFINITY;
    try {
      const { samples = [] } = await call("inspect/survey", { sample_seconds: period.seconds, ...pending }, signal);
      Object.assign(records, { samples: samples.map(fromRecord), error: undefined });
    } catch (error) {
      records.error = error;
    }
    due = performance.now() + (records.error ? RETRY_MILLISECONDS : RELOAD_MILLISECONDS);
    if (!signal.aborted) onLoad();
  });
  return records;
}
