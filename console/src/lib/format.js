// Formats numbers, sizes, durations and ids. An absent number is 0, as in the API.

/** @typedef {number | Int64 | undefined} Numeric */

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const rounded = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const times = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const days = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
const dates = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });

/** @param {Numeric} value */
export const number = (value) => Number(value ?? 0);

/** @param {Numeric} value */
export const count = (value) => whole.format(number(value));

/** @param {Numeric} value @param {string} one */
export const plural = (value, one, many = `${one}s`) => `${count(value)} ${number(value) === 1 ? one : many}`;

/** @param {Numeric} value */
export const rate = (value) => (number(value) < 10 ? `${Number(number(value).toFixed(1))}` : count(value));

/** In decimal units, as etcdctl shows them. @param {Numeric} bytes */
export function size(bytes) {
  const power = [1, 2, 3, 4].filter((power) => number(bytes) >= 0.9995 * 1000 ** power).length;
  return `${rounded.format(Math.round(number(bytes)) / 1000 ** power)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/** A dash stands for 0, which means that nothing was measured. @param {number | undefined} seconds */
export function latency(seconds) {
  if (!seconds) return "–";
  return seconds < 1 ? `${rounded.format(Number((seconds * 1000).toFixed(2)))} ms` : `${rounded.format(seconds)} s`;
}

/** In the two largest units. @param {Numeric} value Seconds. */
export function duration(value) {
  const seconds = number(value);
  const amounts = [seconds / 86400, (seconds / 3600) % 24, (seconds / 60) % 60, seconds % 60].map(Math.floor);
  const parts = amounts.map((amount, index) => amount && `${count(amount)} ${["d", "h", "min", "s"][index]}`);
  const first = parts.findIndex(Boolean);
  return (
    parts
      .slice(first, first + 2)
      .filter(Boolean)
      .join(" ") || "0 s"
  );
}

/** The local time of day. @param {number} milliseconds Since 1970. */
export const clock = (milliseconds) => times.format(milliseconds);

/** The local day, such as "4 Jan". @param {number} milliseconds Since 1970. */
export const day = (milliseconds) => days.format(milliseconds);

/** The local day with its year. @param {number} milliseconds Since 1970. */
export const date = (milliseconds) => dates.format(milliseconds);

/** In hexadecimal, as etcdctl shows ids. @param {Int64} id */
export const hexId = (id) => BigInt.asUintN(64, BigInt(id)).toString(16);

/** @param {string} text @param {number} length */
export const cut = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);
