// The list of recent changes, and the way back from each.

import assert from "node:assert/strict";
import { test } from "node:test";
import { confirm, follow, logIn, press, sees, setUp, undo } from "./browser.js";
import { startMember } from "./cluster.js";

const { cluster, open } = await setUp();

/** @param {import("playwright-core").Page} page @param {string} preview */
async function deletePrefix(page, preview) {
  await press(page, "Delete prefix");
  await sees(page, preview);
  await confirm(page, "Delete");
}

test("a deleted prefix shows its way back, which survives a reload and can be undone too", async (t) => {
  await cluster.putAll(["/gone/a", "/gone/b", "/gone/c"], "old");
  const page = await open(t, "keys?prefix=/gone/");
  await deletePrefix(page, "This deletes 3 keys");
  await sees(page, "Deleted 3 keys with the prefix /gone/.");
  await cluster.put("/gone/b", "theirs");

  await page.reload();
  await follow(page, "Recent changes");
  await undo(page, "This creates 2 keys. Skipped: 1 key that changed again afterwards.");
  await sees(page, "The undo has changed 2 keys.");
  await sees(page.locator("tr", { hasText: "Delete prefix" }), "undone");
  const values = () => Promise.all(["a", "b", "c"].map(async (name) => (await cluster.get(`/gone/${name}`))?.text));
  assert.deepEqual(await values(), ["old", "theirs", "old"]);

  await undo(page, "This deletes 2 keys.");
  assert.deepEqual(await values(), [undefined, "theirs", undefined]);
});

test("an edit can be undone until the history is compacted, and the browser keeps no value", async (t) => {
  await cluster.put("/edited", "first");
  const page = await open(t, "key?name=/edited");
  await press(page, "Edit");
  await page.locator("textarea").fill("second");
  await confirm(page, "Save");
  await undo(page);
  assert.equal((await cluster.get("/edited"))?.text, "first");
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /first|second|Zmlyc3|c2Vjb25k/);

  await cluster.call("kv/compaction", { revision: await cluster.put("/other", "1"), physical: true });
  await sees(page, "The undo has changed 1 key.");
  await press(page, "Undo");
  await sees(page, /This cannot be undone: revision \d+ has been compacted/);
});

test("a deletion that finds nothing is not listed, because its revision is that of another client", async (t) => {
  await cluster.put("/twice/a", "1");
  const page = await open(t, "keys?prefix=/twice/");
  await press(page, "Delete prefix");
  await sees(page, "This deletes 1 key");
  await cluster.etcdctl("del /twice/a");
  await confirm(page, "Delete");
  await follow(page, "Recent changes");
  await sees(page, "No changes");
});

test("a prefix without its slash is deleted only after a further consent", async (t) => {
  await cluster.put("/app-dev/x", "1");
  const page = await open(t, "keys?prefix=/app");
  await press(page, "Delete prefix");
  await sees(page, "This deletes 1 key");
  await press(page.getByRole("dialog"), "Delete");
  assert.equal(await page.locator("dialog input:invalid").count(), 1);
  assert.ok(await cluster.get("/app-dev/x"));

  await page.getByLabel("Also delete the keys whose names only begin like it").check();
  await confirm(page, "Delete");
  assert.equal(await cluster.get("/app-dev/x"), undefined);
});

test("the undo acts as the user, and logging out empties the list", async (t) => {
  const member = await startMember(t, async () => []);
  for (const line of ["put /own/a 1", "user add root:secret", "auth enable"]) await member.etcdctl(line);
  const page = await open(t, "cluster");
  await page.goto(`${member.origin}/console/#/keys?prefix=/own/`);
  await logIn(page, "root", "secret");
  await deletePrefix(page, "This deletes 1 key");
  await undo(page);
  assert.equal((await member.etcdctl("--user=root:secret get /own/a")).stdout, "/own/a\n1\n");

  await Promise.all([page.waitForEvent("load"), press(page, "Log out")]);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /own/);
});
