// The line difference of two values. This needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { compare } from "../src/keys/compare.js";

test("a difference contains exactly the old and the new lines", () => {
  const values = Array.from({ length: 120 }, (_, number) => [...(number + 1).toString(3).slice(1)]);
  for (const a of values) {
    for (const b of values) {
      const lines = compare(a, b);
      /** @param {string} omitted */
      const without = (omitted) => lines.filter(({ kind }) => kind !== omitted).map(({ text }) => text);
      assert.deepEqual([without("added"), without("removed")], [a, b]);
    }
  }
});

test("distant changes in a long value are found", () => {
  const a = Array.from({ length: 50_000 }, (_, index) => `${index}`);
  const changed = compare(a, a.with(7, "x").toSpliced(49_000, 1)).filter(({ kind }) => kind !== "same");
  assert.deepEqual(changed, [
    { kind: "removed", text: "7" },
    { kind: "added", text: "x" },
    { kind: "removed", text: "49000" },
  ]);
});
