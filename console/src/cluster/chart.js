// Draws the samples of the last minutes as a line chart.

import { h, svg } from "../lib/dom.js";
import { card } from "../lib/widgets.js";
import { monitor, SAMPLES_MAX } from "./monitor.js";

/** @import { Sample } from "./monitor.js" */

const MINUTE = 60_000;
/** A longer time between two samples interrupts the line. */
const GAP_MILLISECONDS = 8000;

/** The next round number, whose half is round too. @param {number} value */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/**
 * @param {string} title
 * @param {Record<string, keyof Sample>} series The fields to draw, by label.
 * @param {(value: number) => string} format
 * @param {number} smallestTop The axis reaches at least this value.
 */
export function chart(title, series, format, smallestTop) {
  const last = monitor.samples.at(-1);
  const end = last?.time ?? 0;
  const age = end - (monitor.samples[0]?.time ?? 0);
  const span = Math.max(MINUTE, Math.min(SAMPLES_MAX * 1000, age));
  const samples = monitor.samples.filter(({ time }) => end - time <= span);
  const fields = Object.values(series);
  const top = roundUp(Math.max(smallestTop, ...samples.flatMap((sample) => fields.map((field) => sample[field]))));

  /** @type {Sample[][]} */
  const runs = [];
  samples.forEach((sample, index) => {
    if (index === 0 || sample.time - samples[index - 1].time > GAP_MILLISECONDS) runs.push([]);
    runs.at(-1)?.push(sample);
  });
  /** @param {Sample} sample */
  const x = ({ time }) => (100 - (100 * (end - time)) / span).toFixed(2);
  const lines = fields.flatMap((field, index) =>
    runs.map((run) => {
      const points = run.map((sample) => `${x(sample)},${(100 - (100 * sample[field]) / top).toFixed(2)}`).join(" ");
      const area = `${x(run[0])},100 ${points} ${x(run[run.length - 1])},100`;
      return svg(`g.series-${index}`, svg("polygon", { points: area }), svg("polyline", { points }));
    }),
  );
  const legend = Object.entries(series).map(([label, field], index) =>
    h(`span.series-${index}`, h("span.dot"), h("strong", last ? format(last[field]) : "–"), label),
  );
  return card(
    title,
    `${Math.round(span / MINUTE)} min`,
    h("div.legend", legend),
    h(
      "div.chart",
      { "aria-hidden": "true" },
      h("div.axis", h("span", format(top)), h("span", format(top / 2)), h("span", "0")),
      svg(
        "svg",
        { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        svg("path.grid", { d: "M0 0H100M0 50H100M0 100H100" }),
        lines,
      ),
    ),
  );
}
