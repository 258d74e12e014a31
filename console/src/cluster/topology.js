// Draws the members on an ellipse, with their states and the links between them.

import { visible } from "../lib/bytes.js";
import { svg } from "../lib/dom.js";
import { count, cut } from "../lib/format.js";
import { stateOf } from "./monitor.js";

const WIDTH = 400;
const RADIUS = 30;
const LINE_HEIGHT = 16;
/** A longer name does not fit the circle, and gets a line beside it. */
const NAME_LENGTH_MAX = 6;

/** @typedef {{ member: Member, x: number, y: number, isLabelAbove: boolean }} Place */

/** A link is up if no end reports it as down, and one reports it as up. @param {Place} a @param {Place} b */
function line(a, b) {
  const [from, to] = b.member.state === "LEADER" ? [b, a] : [a, b];
  const reports = [a.member.observation?.links?.[b.member.id], b.member.observation?.links?.[a.member.id]];
  const isUp = reports.includes(true) && !reports.includes(false);
  const isDown = reports.includes(false) || !a.member.state || !b.member.state;
  const kind = isDown ? "down" : isUp && from.member.state === "LEADER" ? "replicating" : "";
  const state = isDown ? "down" : isUp ? "up" : "unknown";
  return svg(
    `line.link.${kind}`,
    { x1: from.x, y1: from.y, x2: to.x, y2: to.y },
    svg("title", visible(`The link between ${a.member.name} and ${b.member.name} is ${state}`)),
  );
}

/** @param {Place} place */
function node({ member, x, y, isLabelAbove }) {
  const { tone, label } = stateOf(member);
  const name = visible(member.name);
  const { observation, lag, error } = member;
  const isShort = name.length <= NAME_LENGTH_MAX;
  const lines = [
    !isShort && svg("text.full-name", cut(name, 18)),
    svg("text.label", label),
    observation && svg("text.detail", `term ${count(observation.term)} · lag ${count(lag)}`),
  ].filter((line) => line instanceof Element);
  const top = isLabelAbove ? -RADIUS + 2 - lines.length * LINE_HEIGHT : RADIUS + 23;
  for (const [index, line] of lines.entries()) line.setAttribute("y", `${top + index * LINE_HEIGHT}`);
  return svg(
    `g.node.${tone}`,
    { transform: `translate(${x} ${y})` },
    svg("title", error ? `${name}: ${visible(error)}` : name),
    svg("circle.halo", { r: RADIUS + 6 }),
    svg("circle.disc", { r: RADIUS }),
    svg("text.initials", { y: 5 }, isShort ? name : `…${name.slice(-4)}`),
    lines,
  );
}

/** @param {Member[]} members */
export function topology(members) {
  const isLarge = members.length > 3;
  const [width, span] = isLarge ? [WIDTH * 1.3, 270] : [WIDTH, 140];
  const margin = members.some(({ name }) => name.length > NAME_LENGTH_MAX) ? 80 + LINE_HEIGHT : 80;
  const angles = members.map((_, index) => (2 * Math.PI * index) / members.length);
  const lowest = Math.max(...angles.map((angle) => 1 - Math.cos(angle)));
  const places = members.map((member, index) => {
    const depth = lowest ? (1 - Math.cos(angles[index])) / lowest : 0.5;
    const x = width / 2 + Math.sin(angles[index]) * width * (isLarge ? 0.35 : 0.3);
    return { member, x, y: margin + depth * span, isLabelAbove: depth < 0.3 };
  });
  const description = members.map((member) => `${visible(member.name)}: ${stateOf(member).label}`).join(", ");
  return svg(
    "svg.topology",
    { viewBox: `0 0 ${width} ${span + 2 * margin}`, role: "img", "aria-label": description },
    places.flatMap((a, index) => places.slice(index + 1).map((b) => line(a, b))),
    places.map(node),
  );
}
