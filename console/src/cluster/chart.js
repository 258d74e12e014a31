// Draws the samples of a timeline as a line chart, and marks its events.

import { h, svg } from "../lib/dom.js";
import { duration, plural } from "../lib/format.js";
import { card } from "../lib/widgets.js";
import { eventItem, moment } from "./events.js";
import { toneOf } from "./prose.js";

/** @import { Sample } from "./samples.js" */
/** @import { Marker, Timeline } from "./timeline.js" */

/** A longer time without a sample interrupts the line. Members take one every 15 seconds. */
const GAP_SECONDS = 20;
const TOOLTIP_EVENTS_MAX = 4;

/** The next round number, whose half is round too. @param {number} value */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/** The position of a time, from 0 to 100. @param {Timeline} timeline @param {number} time */
const position = ({ start, end }, time) => (100 * Math.max(0, (time - start) / (end - start))).toFixed(2);

/** Splits samples at the gaps. A run gets a point at its start, so one sample is a line. @param {Sample[]} samples */
function runsOf(samples) {
  /** @type {Sample[][]} */
  const runs = [];
  samples.forEach((sample, index) => {
    const start = sample.time - sample.seconds;
    if (index === 0 || start - samples[index - 1].time > GAP_SECONDS) runs.push([{ ...sample, time: start }]);
    runs.at(-1)?.push(sample);
  });
  return runs;
}

/** @param {Timeline} timeline @param {Marker} marker @param {boolean} hasTabStop */
function markerView(timeline, { time, events }, hasTabStop) {
  const x = `${position(timeline, time)}%`;
  const shown = events.slice(0, TOOLTIP_EVENTS_MAX).sort((a, b) => b.time - a.time);
  const rest = events.length - shown.length;
  const label = `${moment(time, timeline.end)}: ${events[0].summary}`;
  return h(
    `div.marker.${toneOf(events[0].severity)}`,
    { tabindex: hasTabStop ? 0 : -1, role: "group", "aria-label": label, "aria-hidden": !hasTabStop && "true" },
    svg(
      "svg",
      { "aria-hidden": "true" },
      svg("line", { x1: x, x2: x, y2: "100%" }),
      svg("line.target", { x1: x, x2: x, y2: "100%" }),
      svg("circle", { cx: x, r: 3.5 }),
    ),
    h(
      "ol.events.tooltip",
      { role: "tooltip" },
      shown.map((event) => eventItem(event, timeline.end)),
      rest > 0 && h("li.muted", `and ${plural(rest, "more event")}`),
    ),
  );
}

/**
 * @param {Timeline} timeline
 * @param {string} title
 * @param {Record<string, keyof Sample>} series The fields to draw, by label.
 * @param {(value: number) => string} format
 * @param {number} smallestTop The axis reaches at least this value.
 * @param {boolean} hasTabStops All charts have the same markers, so the keyboard visits those of one.
 */
export function chart(timeline, title, series, format, smallestTop, hasTabStops = false) {
  const { start, end, samples, latest, markers } = timeline;
  const fields = Object.values(series);
  const top = roundUp(Math.max(smallestTop, ...samples.flatMap((sample) => fields.map((field) => sample[field]))));

  /** @param {Sample} sample */
  const x = ({ time }) => position(timeline, time);
  const lines = fields.flatMap((field, index) =>
    runsOf(samples).map((run) => {
      const points = run.map((sample) => `${x(sample)},${(100 - (100 * sample[field]) / top).toFixed(2)}`).join(" ");
      const area = `${x(run[0])},100 ${points} ${x(run[run.length - 1])},100`;
      return svg(`g.series-${index}`, svg("polygon", { points: area }), svg("polyline", { points }));
    }),
  );
  const plot = svg(
    "svg",
    { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
    svg("path.grid", { d: "M0 0H100M0 50H100M0 100H100" }),
    lines,
  );

  const legend = Object.entries(series).map(([label, field], index) =>
    h(`span.series-${index}`, h("span.dot"), h("strong", latest ? format(latest[field]) : "–"), label),
  );
  /** @param {string} kind @param {string[]} labels */
  const axis = (kind, labels) => h(`div.${kind}`, { "aria-hidden": "true" }, ...labels.map((text) => h("span", text)));
  return card(
    title,
    duration(60 * Math.round((end - start) / 60)),
    h("div.legend", legend),
    h(
      "div.chart",
      axis("axis", [format(top), format(top / 2), "0"]),
      h("div.plot", plot, ...markers.map((marker) => markerView(timeline, marker, hasTabStops))),
      axis("times", [moment(start, end), moment(end, end)]),
    ),
  );
}
