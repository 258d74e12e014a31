// Downloading and uploading the files of `etcdctl dump` and `load`.

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { confirm, follow, press, sees, setUp, undo } from "./browser.js";
import { base64, startMember } from "./cluster.js";

/** @import { Page } from "playwright-core" */

const { cluster, open } = await setUp();

/** @param {Page} page @param {string[]} choices The labels to check. */
async function download(page, ...choices) {
  await press(page, "Download");
  for (const label of choices) await page.getByLabel(label).check();
  const [file] = await Promise.all([page.waitForEvent("download"), confirm(page, "Download")]);
  return readFile(await file.path(), "utf8");
}

/** Opens the dialog if it is closed. @param {Page} page @param {string} text */
async function choose(page, text) {
  if (!(await page.locator("dialog").count())) await press(page, "Upload");
  await page.locator("[type=file]").setInputFiles({ name: "keys.yaml", mimeType: "", buffer: Buffer.from(text) });
}

/** @param {Page} page */
const submit = (page) => press(page.getByRole("dialog"), "Upload");

/** @param {string} prefix @param {Record<string, string>} values By the rest of the key. */
function fileOf(prefix, values) {
  const keys = Object.entries(values).map(([name, value]) => [prefix + name, value]);
  return JSON.stringify({ prefix, keys: Object.fromEntries(keys) });
}

/** @param {number} length */
const many = (length) => Object.fromEntries(Array.from({ length }, (_, index) => [`${1000 + index}`, "new"]));

/** The values by the rest of their keys. @param {string} prefix It ends with a slash. */
async function below(prefix) {
  /** @type {RangeResponse} */
  const { kvs = [] } = await cluster.call("kv/range", {
    key: base64(prefix),
    range_end: base64(`${prefix.slice(0, -1)}0`),
  });
  return Object.fromEntries(kvs.map(({ key, value = "" }) => [atob(key).slice(prefix.length), atob(value)]));
}

test("a download equals a dump, and any bytes survive its upload to another prefix, as YAML and as JSON", async (t) => {
  const everyByte = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  await cluster.put(Buffer.concat([Buffer.from("/source/"), everyByte]), everyByte);
  for (const [index, value] of ["", "no", "010", "a\r\nb\n", "\ufeffé😀 "].entries()) {
    await cluster.put(`/source/${index}`, value);
  }
  const page = await open(t, "keys?prefix=/source/");
  for (const format of ["YAML", "JSON"]) {
    const text = await download(page, format);
    assert.equal(text, await cluster.etcdctl(format === "JSON" ? "dump /source/ -w json" : "dump /source/"));
    await choose(page, text);
    await sees(page, "There is nothing to write. Unchanged: 6 keys.");

    await page.getByLabel("Prefix, in place").fill(`/${format}`);
    await sees(page, "only one of the two prefixes ends with a slash");
    await page.getByLabel("Prefix, in place").fill(`/${format}/`);
    await sees(page, `/${format}/0`);
    await sees(page, "This creates 6 keys. The upload is atomic.");
    await confirm(page, "Upload");
    await sees(page, "The upload has changed 6 keys.");
    assert.deepEqual(await below(`/${format}/`), await below("/source/"));
  }
});

test("a download has one revision, although keys change between its pages", async (t) => {
  await cluster.putAll(
    Object.keys(many(30)).map((name) => `/moving/${name}`),
    "old",
  );
  const page = await open(t, "keys?prefix=/moving/");
  await page.route("**/kv/range", async (route) => {
    const response = await route.fetch();
    await cluster.put("/moving/1029", "late");
    await route.fulfill({ response });
  });
  const { keys } = JSON.parse(await download(page, "JSON"));
  assert.deepEqual(Object.values(keys), Array(30).fill("old"));
});

test("an upload shows and writes only what differs, and can be undone", async (t) => {
  const before = { changed: '{"port":80}', extra: "1", same: "1" };
  for (const [name, value] of Object.entries(before)) await cluster.put(`/diff/${name}`, value);
  const page = await open(t, "keys?prefix=/diff/");
  const after = { changed: '{"port":81', new: "2", same: "1" };
  await choose(page, fileOf("/diff/", after));
  await sees(page, "This creates 1 key and updates 1 key. Unchanged: 1 key.");
  await sees(page, "Broken JSON replaces valid JSON in 1 key:");
  await page.getByLabel("Delete the keys below /diff/").check();
  await sees(page, "and deletes 1 key.");
  assert.deepEqual(await page.locator("del, ins").allTextContents(), [before.changed, after.changed, "2", "1"]);

  await confirm(page, "Upload");
  assert.deepEqual(await below("/diff/"), after);
  assert.equal((await cluster.get("/diff/same"))?.version, "1");
  await undo(page);
  assert.deepEqual(await below("/diff/"), before);
});

test("a change after the preview is not overwritten", async (t) => {
  await cluster.put("/race/a", "old");
  const page = await open(t, "keys?prefix=/race/");
  await choose(page, fileOf("/race/", { a: "mine", b: "mine" }));
  await sees(page, "This creates 1 key and updates 1 key.");
  await cluster.put("/race/b", "theirs");
  await submit(page);
  await sees(page, "Conflict: a key was changed. Nothing was written.");
  await sees(page.locator("del"), "theirs");
  assert.deepEqual(await below("/race/"), { a: "old", b: "theirs" });

  await confirm(page, "Upload");
  assert.deepEqual(await below("/race/"), { a: "mine", b: "mine" });
});

test("a large upload says that it is not atomic, stops at a conflict, and can be repeated and undone as a whole", async (t) => {
  const page = await open(t, "keys?prefix=/large/");
  await choose(page, fileOf("/large/", many(300)));
  await sees(page, "The upload is not atomic: it needs 3 transactions.");
  await press(page, "Show more");
  await sees(page, "40 of 300 changes are shown.");
  await cluster.put("/large/1200", "theirs");
  await confirm(page, "Upload");
  await sees(page, "A key has changed since the preview. 128 of 300 changes were written.");
  assert.deepEqual(await below("/large/"), { ...many(128), 1200: "theirs" });

  await choose(page, fileOf("/large/", many(300)));
  await sees(page, "This creates 171 keys and updates 1 key.");
  await sees(page, "This continues an interrupted upload.");
  await confirm(page, "Upload");
  assert.deepEqual(await below("/large/"), many(300));

  await undo(page);
  assert.deepEqual(await below("/large/"), { 1200: "theirs" });
});

test("a cancelled upload stops after its current transaction, and says what it has written", async (t) => {
  const page = await open(t, "keys?prefix=/cancel/");
  await choose(page, fileOf("/cancel/", many(300)));
  await sees(page, "This creates 300 keys.");
  await page.route("**/kv/txn", async (route) => {
    const response = await route.fetch();
    if ((await response.json()).succeeded) await confirm(page, "Cancel");
    await route.fulfill({ response });
  });
  await submit(page);
  await sees(page, "It was cancelled. 128 of 300 changes were written.");
  assert.deepEqual(await below("/cancel/"), many(128));
  await page.unrouteAll();
  await undo(page);
  assert.deepEqual(await below("/cancel/"), {});
});

test("keys with a lease are counted, and neither saved, changed nor deleted unless that is asked for", async (t) => {
  await cluster.call("lease/grant", { ID: 7, TTL: 600 });
  await cluster.put("/leases/plain", "1");
  for (const name of ["held", "unlisted"]) await cluster.put(`/leases/${name}`, "1", "7");
  const page = await open(t, "keys?prefix=/leases/");
  await press(page, "Download");
  await sees(page, "Skipped: 2 keys with a lease.");
  await press(page, "Cancel");
  assert.doesNotMatch(await download(page), /held/);
  assert.match(await download(page, "Include keys with a lease"), /leased:\n {2}\/leases\/held/);

  await choose(
    page,
    "prefix: /leases/\nkeys:\n  /leases/held: 2\n  /leases/plain: 2\nleased:\n  /leases/gone: 2\ncomplete: true\n",
  );
  await page.getByLabel("Delete the keys below").check();
  await sees(page, "This updates 1 key. Skipped: 3 keys with a lease");
  await page.getByLabel("Also change and delete keys with a lease").check();
  await sees(page, "This updates 2 keys and deletes 1 key. Skipped: 1 key");
  await page.getByLabel("Create the missing keys that had a lease").check();
  await sees(page, "This creates 1 key, updates 2 keys and deletes 1 key.");
  await confirm(page, "Upload");
  assert.deepEqual(await below("/leases/"), { gone: "2", held: "2", plain: "2" });
  assert.equal((await cluster.get("/leases/held"))?.lease, "7");
});

test("a wrong, empty, partial or foreign file writes and deletes nothing", async (t) => {
  await cluster.put("/safe/key", "1");
  const page = await open(t, "keys?prefix=/safe/");
  await choose(page, "keys:\n  /safe/a: 1\n  /safe/a: 2\n");
  await sees(page, /keys\.yaml cannot be uploaded: line 3: .* is also in line 2/);
  await page.getByLabel("Delete the keys below").check();
  for (const [text, refusal] of [
    [fileOf("/safe/", {}), "the file has no keys"],
    ["keys:\n  /safe/a: 1\n  /safe/b: 1\n", "the file may be cut off"],
    [fileOf("/safe/part/", { a: "1" }), 'covers only the prefix "/safe/part/"'],
    [fileOf("/other/", { a: "1" }), 'covers only the prefix "/other/"'],
    [fileOf("/", { "quorate/v2/keys/a": "1" }), "this changes nodes of API version 2"],
    [fileOf("/safe/", { a: "x".repeat(6_000_000) }), "The file is too large for the console"],
  ]) {
    await choose(page, text);
    await sees(page, refusal);
    await submit(page);
  }
  assert.deepEqual(await below("/safe/"), { key: "1" });
});

test("a value that the cluster refuses is found before the first write", async (t) => {
  const page = await open(t, "keys?prefix=/refused/");
  await choose(page, fileOf("/refused/", { a: "1", z: "x".repeat(1_700_000) }));
  await sees(page, "the key /refused/z with its value of 1,700,000 bytes is too large");
  await submit(page);
  await sees(page, "There is no preview.");
  assert.deepEqual(await below("/refused/"), {});
});

test("the preview knows the limits of the cluster", async (t) => {
  const member = await startMember(t, async () => ["--max-txn-ops=10"]);
  await member.etcdctl("put /limits/ready 1");
  const page = await open(t, "cluster");
  await page.goto(`${member.origin}/console/#/keys?prefix=/limits/`);
  await choose(page, fileOf("/limits/", many(20)));
  await sees(page, "it needs 2 transactions");
  await confirm(page, "Upload");
  await sees(page, "The upload has changed 20 keys.");
});

test("an upload notices each key that another client has made differ from the file", async (t) => {
  await cluster.put("/missed/same", "1");
  const page = await open(t, "keys?prefix=/missed/");
  await choose(page, fileOf("/missed/", { same: "1", new: "1" }));
  await page.getByLabel("Delete the keys below").check();
  await sees(page, "This creates 1 key. Unchanged: 1 key.");
  await cluster.put("/missed/same", "theirs");
  await submit(page);
  await sees(page, "Another client has written /missed/same since the preview. Nothing was written.");
  assert.deepEqual(await below("/missed/"), { same: "theirs" });

  await page.route("**/kv/txn", async (route) => {
    await cluster.put("/missed/added", "theirs");
    await route.continue();
  });
  await confirm(page, "Upload");
  await sees(page, "has changed 2 keys, but it is not complete. Another client has written /missed/added");
});

test("the undo of an upload leaves what others have written before, between and after its transactions", async (t) => {
  await cluster.put("/busy/1000", "old");
  const page = await open(t, "keys?prefix=/busy/");
  await choose(page, fileOf("/busy/", many(300)));
  await sees(page, "it needs 3 transactions");
  let orders = 0;
  await page.route("**/kv/txn", async (route) => {
    await cluster.put(`/busy/1100-order-${orders++}`, "paid");
    await route.continue();
  });
  await confirm(page, "Upload");
  await page.unrouteAll();
  await cluster.put("/busy/1001", "later");

  await undo(page, "Skipped: 1 key that changed again afterwards.");
  const paid = { "1100-order-0": "paid", "1100-order-1": "paid", "1100-order-2": "paid" };
  assert.deepEqual(await below("/busy/"), { 1000: "old", 1001: "later", ...paid });
});

test("a prefix that ends inside a name prunes its neighbours only on request", async (t) => {
  await cluster.put("/near-dev/x", "1");
  const page = await open(t, "keys?prefix=/near");
  await choose(page, fileOf("/near", { "/a": "1" }));
  await page.getByLabel("Delete the keys below").check();
  await sees(page, "so it also reaches /near-dev/x");
  await page.getByLabel("Use the prefix exactly as it is").check();
  await sees(page, "and deletes 1 key.");
});

test("the largest download can be uploaded", async (t) => {
  for (const name of "abcd") await cluster.put(`/big/${name}`, Buffer.alloc(1_100_000, 0xff));
  const page = await open(t, "keys?prefix=/big/");
  await choose(page, await download(page));
  await sees(page, "There is nothing to write. Unchanged: 4 keys.");
});

test("a write whose answer is lost is reported as uncertain, and can be undone", async (t) => {
  await cluster.put("/lost/key", "old");
  const page = await open(t, "keys?prefix=/lost/");
  await choose(page, fileOf("/lost/", { key: "new" }));
  await sees(page, "This updates 1 key.");
  await page.route("**/kv/txn", async (route) => {
    const response = await route.fetch();
    await ((await response.json()).succeeded ? route.abort() : route.fulfill({ response }));
  });
  await confirm(page, "Upload");
  await sees(page, "and the next transaction may have been");
  assert.deepEqual(await below("/lost/"), { key: "new" });

  await page.unrouteAll();
  await page.reload();
  await follow(page, "Recent changes");
  await sees(page, "interrupted");
  await undo(page);
  assert.deepEqual(await below("/lost/"), { key: "old" });
});

test("the preview masks a Secret", async (t) => {
  const secret = await readFile(new URL("../../crates/base/k8s/testdata/secret.pb", import.meta.url), "latin1");
  await cluster.put("/secrets/db", Buffer.from(secret, "latin1"));
  const page = await open(t, "keys?prefix=/secrets/");
  const text = await download(page);
  await cluster.put("/secrets/db", Buffer.from(secret.replaceAll("hunter2", "hunter3"), "latin1"));
  await choose(page, text);
  await sees(page, "password: (masked, changed)");
  assert.doesNotMatch(await page.content(), /hunter|aHVudGVy/);
});

test("a corrected file that is chosen again is read again", async (t) => {
  const path = join(cluster.directory, "corrected.json");
  const page = await open(t, "keys?prefix=/again/");
  await press(page, "Upload");
  for (const value of ["mistake", "corrected"]) {
    await writeFile(path, fileOf("/again/", { key: value }));
    await page.locator("[type=file]").setInputFiles(path);
    await sees(page.locator("ins"), value);
  }
  await confirm(page, "Upload");
  assert.deepEqual(await below("/again/"), { key: "corrected" });
});
