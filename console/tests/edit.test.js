// Creating, editing, deleting and reverting keys, also against concurrent changes.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { confirm, follow, press, region, sees, setUp } from "./browser.js";

const { cluster, open } = await setUp();

/** @param {import("playwright-core").Page} page */
const editor = (page) => page.getByRole("textbox", { name: "Value" });

test("creating a key never overwrites one", async (t) => {
  await cluster.put("/new/taken", "theirs");
  const page = await open(t, "keys?prefix=/new/");
  await press(page, "Create key");
  await page.keyboard.type("taken");
  await editor(page).fill("C:\\new");
  await press(page, "Create");
  await sees(page, "This key already exists.");
  assert.equal((await cluster.get("/new/taken"))?.text, "theirs");

  await page.getByRole("textbox", { name: "Key" }).fill("/new/\\xff");
  await confirm(page, "Create");
  assert.equal((await cluster.get(Buffer.from("/new/\xff", "latin1")))?.text, "C:\\new");
});

test("an edit shows a conflict, overrides only when confirmed again, and keeps the lease", async (t) => {
  await cluster.call("lease/grant", { ID: 7, TTL: 600 });
  await cluster.put("/conflict", "first", "7");
  const page = await open(t, "key?name=/conflict");
  await press(page, "Edit");
  await editor(page).fill("mine");
  await cluster.put("/conflict", "theirs", "7");
  await page.getByRole("button", { name: "Save" }).focus();
  await page.keyboard.down("Enter");
  await sees(page, "Conflict: the key was changed");
  // A key that is still held repeats, and confirms nothing.
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await sees(page.locator("dialog ins"), "theirs");
  assert.equal((await cluster.get("/conflict"))?.text, "theirs");

  await confirm(page, "Save");
  const kv = await cluster.get("/conflict");
  assert.deepEqual([kv?.text, kv?.lease], ["mine", "7"]);
});

test("an edit preserves binary values, CRLF and a byte order mark", async (t) => {
  const everyByte = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  const page = await open(t, "keys");
  for (const [index, value] of [everyByte, "a\r\nb\\n\r\n", "\ufeffé😀", "\n\\x41 "].entries()) {
    await cluster.put(`/exact/${index}`, value);
    await page.goto(`${cluster.origin("m1")}/console/#/key?name=/exact/${index}`);
    await page.getByRole("heading", { name: `/exact/${index}` }).waitFor();
    await press(page, "Edit");
    await page.keyboard.type("!");
    await confirm(page, "Save");
    const expected = Buffer.concat([Buffer.from("!"), Buffer.from(value)]);
    assert.deepEqual((await cluster.get(`/exact/${index}`))?.bytes, expected);
  }
});

test("deleting a prefix fails if a key was added after the preview", async (t) => {
  await cluster.putAll(["/doomed/a", "/doomed/b/c", "/doomed0"]);
  const page = await open(t, "keys?prefix=/doomed/");
  await press(page, "Delete prefix");
  await sees(page, "This deletes 2 keys");
  await cluster.put("/doomed/late", "1");
  await press(page, "Delete");
  await sees(page, "Nothing was deleted.");
  await sees(page, "This deletes 3 keys");
  assert.ok(await cluster.get("/doomed/a"));

  await confirm(page, "Delete");
  assert.equal(await cluster.etcdctl("get /doomed --prefix --keys-only"), "/doomed0\n\n");
});

test("the history shows the changed lines, and a revert is guarded", async (t) => {
  const first = await cluster.put("/config", '{"replicas":1,"name":"web"}');
  await cluster.put("/config", '{"replicas":2,"name":"web"}');
  const page = await open(t, "key?name=/config&tab=history");
  await sees(page, "current");
  assert.deepEqual(await page.locator("del, ins").allTextContents(), ['  "replicas": 1,', '  "replicas": 2,']);

  await follow(page, new RegExp(`^${first} created`));
  await press(page, "Revert to this version");
  await cluster.put("/config", "concurrent");
  await press(page, "Revert");
  await sees(page, "Conflict");
  assert.equal((await cluster.get("/config"))?.text, "concurrent");
  await confirm(page, "Revert");
  assert.equal((await cluster.get("/config"))?.text, '{"replicas":1,"name":"web"}');
});

test("a deleted key is found by its name and restored", async (t) => {
  await cluster.put("/lost/key", "precious");
  const page = await open(t, "key?name=/lost/key");
  await press(page, "Delete");
  await confirm(page, "Delete");
  assert.equal(await cluster.get("/lost/key"), undefined);

  await page.getByRole("searchbox").fill("key");
  await page.keyboard.press("Enter");
  await follow(page, "history of /lost/key");
  await page.getByRole("button", { name: "Restore the deleted value" }).waitFor();
  await page.getByText(/The search (continues|ended)/).waitFor({ state: "detached", timeout: 20_000 });
  await press(page, "Restore the deleted value");
  await confirm(page, "Revert");
  assert.equal((await cluster.get("/lost/key"))?.text, "precious");
});

test("the history of a key with many versions has the latest 50", async (t) => {
  for (let version = 1; version <= 70; version++) await cluster.put("/hot", `version ${version}`);
  const page = await open(t, "key?name=/hot&tab=history");
  await sees(page.locator("ins"), "version 70");
  await sees(page, "Only the latest 50 changes are shown.");
  assert.equal(await region(page, "Revisions").getByRole("link").count(), 50);
});

test("a link to a revision beyond the latest 50 changes shows that revision, or says why not", async (t) => {
  const absent = await cluster.put("/unrelated", "1");
  await cluster.put("/old", "first");
  const second = await cluster.put("/old", "second");
  const unchanged = await cluster.put("/unrelated", "2");
  const deletion = (await cluster.call("kv/deleterange", { key: btoa("/old") })).header.revision;
  for (let version = 1; version <= 55; version++) await cluster.put("/old", `version ${version}`);
  const page = await open(t, `key?name=/old&tab=history&revision=${second}`);
  await region(page, `Revision ${second}`).waitFor();
  assert.deepEqual(await page.locator("del, ins").allTextContents(), ["first", "second"]);

  for (const [revision, text] of [
    [unchanged, `The key did not change at revision ${unchanged}.`],
    [deletion, "Restore the deleted value"],
    [absent, "The key did not exist then."],
    ["999999", "future revision"],
    ["-1", "A revision is a positive number."],
  ]) {
    await page.goto(`${cluster.origin("m1")}/console/#/key?name=/old&revision=${revision}`);
    await sees(page, text);
  }
  await cluster.call("kv/compaction", { revision: deletion });
  await page.goto(`${cluster.origin("m1")}/console/#/key?name=/old&revision=${second}`);
  await sees(page, "required revision has been compacted");
});

test("the history begins with the version that a compaction kept", async (t) => {
  await cluster.put("/compacted", "gone");
  await cluster.put("/compacted", "kept");
  const revision = await cluster.put("/other", "1");
  await cluster.call("kv/compaction", { revision, physical: true });
  await cluster.put("/compacted", "latest");
  const page = await open(t, "key?name=/compacted&tab=history");
  await sees(page, "current");
  await sees(page, `Changes before revision ${revision} are compacted.`);
  assert.deepEqual(await page.locator("del, ins").allTextContents(), ["kept", "latest"]);
  assert.equal(await region(page, "Revisions").getByRole("link").count(), 2);
});

test("broken JSON replaces valid JSON only after a warning about that very text", async (t) => {
  await cluster.put("/json", '{"port":80}');
  const page = await open(t, "key?name=/json");
  await press(page, "Edit");
  await editor(page).fill('{"port":81,}');
  await press(page, "Save");
  await sees(page, /The stored value is valid JSON, and the new one is not.*line 1 column 12/);
  await editor(page).fill('{"port":8181,}');
  await press(page, "Save");
  await sees(page, "line 1 column 14");
  assert.equal((await cluster.get("/json"))?.text, '{"port":80}');

  await confirm(page, "Save");
  assert.equal((await cluster.get("/json"))?.text, '{"port":8181,}');
});

test("valid JSON over JSON, and broken JSON over text, are saved at once", async (t) => {
  for (const [key, before, after] of [
    ["/quiet/json", '{"city":"Bern"}', '["Zürich"]'],
    ["/quiet/text", "8080", "{8081"],
  ]) {
    await cluster.put(key, before);
    const page = await open(t, `key?name=${key}`);
    await press(page, "Edit");
    await editor(page).fill(after);
    await confirm(page, "Save");
    assert.equal((await cluster.get(key))?.bytes.toString(), after);
  }
});

test("an object of Kubernetes gets an owner only after a warning, and not from an undo", async (t) => {
  const metadata = { ownerReferences: [{ kind: "Job", name: "report", uid: "1" }] };
  const pod = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata });
  await cluster.put("/owned", pod);
  const page = await open(t, "key?name=/owned");
  await press(page, "Delete");
  await confirm(page, "Delete");

  await press(page, "Undo");
  await sees(page, "/owned gets the owner Job report");
  const download = page.waitForEvent("download");
  await press(page, "Save record");
  assert.match(await readFile(await (await download).path(), "utf8"), /^begin .*\nkey L293bmVk\nwrote \d+\n/);

  const history = await open(t, "key?name=/owned&tab=history");
  await press(history, "Restore the deleted value");
  await press(history, "Revert");
  await sees(history, "/owned gets the owner Job report");
  assert.equal(await cluster.get("/owned"), undefined);
  await confirm(history, "Revert");
  assert.equal((await cluster.get("/owned"))?.text, pod);
});
