// The icons, as strokes on a grid of 20 by 20.

import { svg } from "./dom.js";

/** @param {number} x @param {number} y @param {number} r */
const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

const PATHS = {
  cluster: `${circle(10, 4.5, 2.3)}${circle(4.5, 15, 2.3)}${circle(15.5, 15, 2.3)}M9 6.7 5.6 13M11 6.7l3.4 6.3M7 15h6`,
  key: `${circle(6.5, 13.5, 3.5)}M9 11l8-8M14.5 5.5 17 8M12 8l1.8 1.8`,
  folder: "M2.5 5.5a1 1 0 0 1 1-1h4l2 2h7a1 1 0 0 1 1 1V15a1 1 0 0 1-1 1h-13a1 1 0 0 1-1-1z",
  clock: `${circle(10, 10, 7.5)}M10 5.5V10l3 2`,
  user: `${circle(10, 6.5, 3.3)}M3.5 17.5c.5-6.5 12.5-6.5 13 0`,
  undo: "M7 4 3 8l4 4M3 8h9.5a4 4 0 0 1 0 8H8",
  pulse: "M2 10h3.5L8 3.5l4 13 2.5-6.5H18",
  search: `${circle(9, 9, 5.5)}M13 13l4.5 4.5`,
  theme: `${circle(10, 10, 7)}M10 3v14M10 7l4.5-2.3M10 11l6.5-3.3M10 15l7-3.5`,
  good: `${circle(10, 10, 7.5)}M6.8 10.2 9 12.5l4.3-4.8`,
  warn: "M10 3 2.5 16.5h15zM10 8.5v3.5M10 14.3v.01",
  bad: `${circle(10, 10, 7.5)}M7.5 7.5l5 5M12.5 7.5l-5 5`,
  info: `${circle(10, 10, 7.5)}M10 9.5v4M10 6.6v.01`,
};

/** @typedef {keyof typeof PATHS} Icon */

/** @param {Icon} name */
export const icon = (name) =>
  svg("svg.icon", { viewBox: "0 0 20 20", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
