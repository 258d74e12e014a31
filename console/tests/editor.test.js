// The editor changes only what the user has changed, and loses nothing that the user has typed.

import assert from "node:assert/strict";
import { test } from "node:test";
import { confirm, follow, press, region, sees, setUp } from "./browser.js";
import { stored } from "./kubernetes.js";

/** @import { Page } from "playwright-core" */

const { cluster, open } = await setUp();

/** @param {Page} page */
const editor = (page) => page.getByRole("textbox", { name: "Value" });

/** @param {Page} page */
const escapes = (page) => page.getByLabel("Use escapes");

/** @param {string} key */
const textOf = async (key) => (await cluster.get(key))?.bytes.toString();

/** @param {import("node:test").TestContext} t @param {string} key @param {string | Buffer} value */
async function edit(t, key, value, lease = "0") {
  await cluster.put(key, value, lease);
  const page = await open(t, `key?name=${key}`);
  await press(page, "Edit");
  return page;
}

test("a binary Kubernetes object is refused, with the command that edits it", async (t) => {
  for (const [value, command] of /** @type {const} */ ([
    [stored("pod"), /^kubectl edit pod [\w-]+ --namespace \w+$/],
    [stored("role"), /^kubectl edit (cluster)?role\.rbac\.authorization\.k8s\.io /],
    [stored("secret"), /^kubectl edit secret /],
    ["k8s:enc:aescbc:v1:key1:\x01\x02", /^kubectl edit KIND NAME/],
  ])) {
    const page = await edit(t, "/binary", value);
    await sees(page.getByRole("dialog"), command);
    assert.equal(await editor(page).count(), 0);
    assert.doesNotMatch(await page.content(), /hunter/);
    await confirm(page, "Close");
  }
});

test("a Secret in JSON opens only after a question", async (t) => {
  const secret = '{"apiVersion":"v1","kind":"Secret","data":{"password":"aHVudGVyMg=="}}';
  const page = await edit(t, "/secret", secret);
  await sees(page, "This value is a Secret.");
  assert.equal(await editor(page).count(), 0);
  await press(page, "Show secrets and edit");
  await page.keyboard.type(" ");
  await confirm(page, "Save");
  assert.equal(await textOf("/secret"), ` ${secret}`);
});

test("ordinary text opens as text, and a backslash is saved as it is typed", async (t) => {
  for (const value of ["done ✔️ 👩‍💻", "10\u00a0km\u202f!", "\ufeffa\\b\r\n"]) {
    const page = await edit(t, "/ordinary", value);
    assert.equal(await page.locator("pre.text").count(), 1);
    await page.keyboard.type("C:\\temp\\new ");
    await confirm(page, "Save");
    assert.equal(await textOf("/ordinary"), `C:\\temp\\new ${value}`);
  }
});

test("untouched lines keep their line ends, also when escapes are turned on and off", async (t) => {
  for (const [before, typed, after] of [
    ["a\\b\r\nc\r\n", "a\\b\nnew\nc\n", "a\\b\r\nnew\r\nc\r\n"],
    ["a\r\n\nb\n\r\nc\r\nd", "a\n\nB\n\nc\nd\ne", "a\r\n\nB\n\r\nc\r\nd\r\ne"],
    ["a\nb\r\nc\r\nd\r\n", "b\nc\nd\na\n", "b\r\nc\r\nd\r\na\n"],
  ]) {
    const page = await edit(t, "/ends", before);
    await escapes(page).check();
    await escapes(page).uncheck();
    await editor(page).fill(typed);
    await confirm(page, "Save");
    assert.equal(await textOf("/ends"), after);
  }
});

test("escapes stay on, with the reason, while the text has an unknown one or the value needs them", async (t) => {
  const page = await edit(t, "/escapes", "\0\\\r\n");
  await sees(page, "so it needs escapes");
  await page.keyboard.type("\\U");
  await escapes(page).click();
  await sees(page, "\\U is not an escape");
  assert.ok(await escapes(page).isChecked());

  await editor(page).fill("\\\\U\\x00\\r\n");
  await escapes(page).click();
  await sees(page, "so it needs escapes");
  await confirm(page, "Save");
  assert.equal(await textOf("/escapes"), "\\U\0\r\n");
});

test("Escape asks before it discards a text, however often it is pressed", async (t) => {
  const page = await edit(t, "/escape", "old");
  await page.keyboard.type("not ");
  for (let time = 0; time < 3; time++) await page.keyboard.press("Escape");
  await press(page, "Keep editing");
  await page.keyboard.type("so ");
  assert.equal(await editor(page).inputValue(), "not so old");
  await page.keyboard.press("Escape");
  await confirm(page, "Discard");
  assert.equal(await textOf("/escape"), "old");

  await follow(page, "Keys");
  await press(page, "Create key");
  await page.keyboard.type("name");
  await page.keyboard.press("Escape");
  await sees(page, "Your changes are not saved.");
});

test("Forward returns the text that Back has left, with the conflict that it would override", async (t) => {
  await cluster.put("/back/key", "old");
  const page = await open(t, "keys?prefix=/back/");
  await follow(page, "key");
  await press(page, "Edit");
  await editor(page).fill("new");
  await cluster.put("/back/key", "theirs");
  await press(page, "Save");
  await sees(page, "Conflict");
  await page.goBack();
  await page.locator("dialog").waitFor({ state: "detached" });
  await page.goForward();
  await sees(page, "Conflict");
  await confirm(page, "Save");
  await sees(region(page, "Value"), "new");
  assert.equal(await page.locator("dialog").count(), 0);
});

test("Cancel after a conflict shows the current value", async (t) => {
  await cluster.put("/stale", "first");
  const page = await open(t, "key?name=/stale");
  for (const [opener, action] of [
    ["Edit", "Save"],
    ["Delete", "Delete"],
  ]) {
    await press(page, opener);
    await cluster.put("/stale", `written during ${opener}`);
    await press(page.getByRole("dialog"), action);
    await sees(page, "Conflict");
    await confirm(page, "Cancel");
    await sees(region(page, "Value"), `written during ${opener}`);
  }
});

test("Cancel after a conflict shows the current keys of a prefix", async (t) => {
  await cluster.put("/kept/early", "1");
  const page = await open(t, "keys?prefix=/kept/");
  await sees(page, "early");
  await press(page, "Delete prefix");
  await sees(page, "This deletes 1 key");
  await cluster.put("/kept/late", "1");
  await press(page, "Delete");
  await sees(page, "Conflict");
  await confirm(page, "Cancel");
  await sees(page.locator("tbody"), "late");
});

test("Save says that the key becomes permanent if it has lost its lease", async (t) => {
  await cluster.call("lease/grant", { ID: 7, TTL: 600 });
  const page = await edit(t, "/leased", "old", "7");
  await editor(page).fill("mine");
  await cluster.put("/leased", "theirs");
  await press(page, "Save");
  await sees(page, "The key has lost its lease. If you confirm again, the key becomes permanent.");

  await cluster.put("/leased", "theirs", "7");
  await cluster.call("lease/revoke", { ID: 7 });
  await press(page, "Save");
  await sees(page, "The key's lease has ended. If you confirm again, the key becomes permanent.");
  assert.equal(await cluster.get("/leased"), undefined);
  await confirm(page, "Save");
  assert.equal(await textOf("/leased"), "mine");
});
