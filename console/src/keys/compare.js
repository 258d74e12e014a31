// Finds the difference between two sequences of lines, words or characters.

const EDITS_MAX = 1000;

/** @typedef {{ kind: "same" | "removed" | "added", text: string }} Part */
/** One edit, then the equal items from `start` to `end` of the old sequence. */
/** @typedef {{ previous?: Path, edit: Part[], start: number, end: number }} Path */

/** @param {Part["kind"]} kind @param {string[]} texts @returns {Part[]} */
const partsFrom = (kind, texts) => texts.map((text) => ({ kind, text }));

/**
 * The greedy algorithm of Myers, "An O(ND) Difference Algorithm and Its Variations", section 3.
 *
 * @param {string[]} a @param {string[]} b
 * @param {number} editsMax With more removed and added items than this, all items count as changed.
 */
export function compare(a, b, editsMax = EDITS_MAX) {
  /** The path that gets furthest on each diagonal `x - y`. @type {Map<number, Path>} */
  const furthest = new Map();
  for (let edits = 0; edits <= editsMax; edits++) {
    for (let diagonal = -edits; diagonal <= edits; diagonal += 2) {
      const [left, above] = [furthest.get(diagonal - 1), furthest.get(diagonal + 1)];
      const isRemoval = left && (!above || left.end >= above.end);
      const previous = isRemoval ? left : above;
      const start = isRemoval ? left.end + 1 : (above?.end ?? 0);
      let end = start;
      while (end < a.length && a[end] === b[end - diagonal]) end++;
      const edit = isRemoval
        ? partsFrom("removed", [a[start - 1]])
        : above
          ? partsFrom("added", [b[start - diagonal - 1]])
          : [];
      const path = { previous, edit, start, end };
      if (end >= a.length && end - diagonal >= b.length) return partsOf(path, a);
      furthest.set(diagonal, path);
    }
  }
  return partsFrom("removed", a).concat(partsFrom("added", b));
}

/** @param {Path | undefined} path @param {string[]} a */
function partsOf(path, a) {
  const parts = [];
  for (; path; path = path.previous) parts.push(partsFrom("same", a.slice(path.start, path.end)), path.edit);
  return parts.reverse().flat();
}
