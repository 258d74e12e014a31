// Lists the events that the members have recorded, as `etcdctl events` does.

import { visible } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { clock, day, plural } from "../lib/format.js";
import { link } from "../lib/route.js";
import { card, empty } from "../lib/widgets.js";
import { prose, toneOf } from "./prose.js";

const EVENTS_SHOWN_MAX = 200;

/** The time of day, with the day unless it is today. @param {number} time @param {number} now Both in seconds. */
export function moment(time, now) {
  const then = day(1000 * time);
  return then === day(1000 * now) ? clock(1000 * time) : `${then} ${clock(1000 * time)}`;
}

/** @param {ClusterEvent} event @param {number} now */
export const eventItem = ({ time, kind, severity, summary, cause, evidence }, now) =>
  h(
    "li",
    { "data-kind": kind, "data-cause": cause },
    h("time.muted", moment(time, now)),
    h(`span.dot.${toneOf(severity)}`),
    h("div", h(cause ? "strong" : "span", prose(summary)), evidence && h("p.muted", prose(`${evidence}.`))),
  );

/** @param {NonNullable<Survey["events"]>} list @param {import("./timeline.js").Period} period @param {number} now */
export function eventsCard({ events = [], missing = [] }, period, now) {
  const recent = events.filter(({ time }) => time > now - period.seconds).reverse();
  const items = recent.slice(0, EVENTS_SHOWN_MAX).map((event) => eventItem(event, now));
  const [omitted, earlier] = [recent.length - items.length, events.length - recent.length];

  const notes = [
    missing.length > 0 &&
      `No record from ${visible(missing.join(", "))}. A member that is unreachable or runs etcd gives none.`,
    omitted > 0 &&
      prose(`\`etcdctl events --since ${period.seconds / 60}m\` also lists ${plural(omitted, "older event")}.`),
    earlier > 0 &&
      h("a", { href: link("cluster", { period: "1d" }) }, `${plural(earlier, "earlier event")} in the last day`),
  ].filter(Boolean);
  return card(
    "Events",
    h("code", "etcdctl events"),
    items.length
      ? h("ol.events", { tabindex: 0 }, items)
      : empty("clock", "No events", `None was recorded in the last ${period.label.replace(/^1 /, "")}.`),
    notes.length > 0 && h("footer.muted", ...notes.map((note) => h("span", note))),
  );
}
