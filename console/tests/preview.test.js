// A difference between two values shows all that differs. The history, the dialogs and the upload share it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { sees, setUp } from "./browser.js";

const { cluster, open } = await setUp();

/** @param {import("node:test").TestContext} t @param {string} before @param {string} after */
async function openDifference(t, before, after) {
  await cluster.put("/key", before);
  await cluster.put("/key", after);
  const page = await open(t, "key?name=/key&tab=history");
  await sees(page, "current");
  await page.getByText("The search continues").waitFor({ state: "detached" });
  return page;
}

test("white space and other invisible changes are marked", async (t) => {
  const page = await openDifference(t, "a\nb c\nd\te ✔\nend", "a \nb\u00a0c\nd e ✔️\nend\n");
  assert.deepEqual(await page.locator("del mark").allTextContents(), ["", " ", "\t", "", ""]);
  const added = await page.locator("ins mark").allTextContents();
  assert.deepEqual(added, [" ", "\\xc2\\xa0", " ", "\\xef\\xb8\\x8f", "↵ final line break"]);
  const space = page.locator("ins .spaces").first();
  assert.ok(await space.isVisible());
  assert.notEqual(await space.evaluate((element) => getComputedStyle(element).backgroundImage), "none");
});

test("a change of JSON does not hide one of its white space", async (t) => {
  const compact = await openDifference(t, '{"a":1}', '{"a":2}\n');
  assert.deepEqual(await compact.locator("ins").allTextContents(), ['  "a": 2', "}↵ final line break"]);
  const indented = await openDifference(t, '{\n "a": 1,\n "b": 1\n}', '{\n "a": 2,\n "b": 1 \n}');
  assert.deepEqual(await indented.locator("ins").allTextContents(), [' "a": 2,', ' "b": 1 ']);
});

test("each change in a long line is shown, and what lies between can be unfolded", async (t) => {
  const filler = "x".repeat(5000);
  const after = ["", "B", "D", "F"].join(filler);
  const page = await openDifference(t, ["", "A", "C", "E"].join(filler), `inserted\n${after}`);
  const line = page.locator("ins").last();
  assert.deepEqual(await page.locator("del mark").allTextContents(), ["A", "C", "E"]);
  assert.deepEqual(await line.locator("mark").allTextContents(), ["B", "D", "F"]);
  assert.ok((await line.innerText()).length < 500);

  for (let fold = 0; fold < 3; fold++) await line.getByRole("button").first().click();
  assert.equal(await line.textContent(), after);
});

test("a difference of very many lines is shown to its end", async (t) => {
  /** @param {string} word */
  const lines = (word) => Array.from({ length: 700 }, (_, index) => `${word} ${index}`).join("\n");
  const page = await openDifference(t, lines("old"), lines("new"));
  await page.getByRole("button", { name: "Show more of the difference (400 lines left)" }).click();
  await sees(page.locator("ins").last(), "new 699");
  assert.equal(await page.locator("del, ins").count(), 1400);
});
