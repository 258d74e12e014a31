// The end of a session: a logout in any tab, a new password, an expired token, and authentication turned on or off.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { follow, logIn, press, region, sees, setUp } from "./browser.js";
import { startMember } from "./cluster.js";

/** @import { Page } from "playwright-core" */

const { cluster, open } = await setUp();
const ENABLE = ["user add root:root-password", "user grant-role root root", "auth enable"];
await cluster.put("/private/plan", "classified");
for (const line of ENABLE) await cluster.etcdctl(line);

/** @param {string} line */
const asRoot = (line) => cluster.etcdctl(line, ["--user", "root:root-password"]);

/** @param {Page} page */
const loginForm = (page) => page.getByRole("dialog", { name: "Log in" });

/**
 * Opens a view as a new user with the role root.
 *
 * @param {import("node:test").TestContext} t @param {string} name @param {string} view
 */
async function openAs(t, name, view) {
  await asRoot(`user add ${name}:password`);
  await asRoot(`user grant-role ${name} root`);
  const page = await open(t, view);
  await logIn(page, name, "password");
  await sees(page, "Log out");
  return page;
}

/** @param {string} name */
async function changePassword(name) {
  const { token } = await cluster.call("auth/authenticate", { name: "root", password: "root-password" });
  const request = {
    method: "POST",
    headers: { Authorization: token },
    body: JSON.stringify({ name, password: "new" }),
  };
  assert.ok((await fetch(`${cluster.origin("m1")}/v3/auth/user/changepw`, request)).ok);
}

/** The new tab gets a copy of sessionStorage, as with the browser's own command. @param {Page} page */
async function duplicate(page) {
  const [copy] = await Promise.all([page.waitForEvent("popup"), page.evaluate(() => void window.open(location.href))]);
  await sees(copy, "classified");
  return copy;
}

/** Waits for the login form, and checks that nothing else is left. @param {Page} page */
async function seesOnlyLogin(page) {
  await loginForm(page).waitFor();
  assert.doesNotMatch(await page.content(), /private|classified|via m1|Log out/);
  assert.equal(await page.locator("dialog").count(), 1);
}

/** @param {Page} page */
const endOfWatch = (page) => page.waitForEvent("requestfailed", (request) => request.url().endsWith("/watch"));

test("a logout ends the session in a duplicated tab, with its open editor", async (t) => {
  const page = await openAs(t, "ann", "key?name=/private/plan");
  const copy = await duplicate(page);
  await press(copy, "Edit");
  await copy.keyboard.type("unsaved ");
  await press(page, "Log out");
  await sees(copy, "This cluster requires authentication.");
  await seesOnlyLogin(copy);
  assert.equal(await copy.evaluate(() => sessionStorage.length), 0);

  await logIn(copy, "ann", "password");
  await sees(region(copy, "Value"), "classified");
  assert.equal(await copy.locator("dialog").count(), 0);
});

test("a logout reaches tabs that were frozen or unloaded, even after the next login", async (t) => {
  const page = await openAs(t, "bob", "key?name=/private/plan");
  const [frozen, unloaded] = [await duplicate(page), await duplicate(page)];
  const tools = await page.context().newCDPSession(frozen);
  await tools.send("Page.setWebLifecycleState", { state: "frozen" });
  await unloaded.goto(`${cluster.origin("m1")}/version`);

  await press(page, "Log out");
  await sees(page, "This cluster requires authentication.");
  await logIn(page, "bob", "password");
  await sees(page, "classified");

  await tools.send("Page.setWebLifecycleState", { state: "active" });
  await unloaded.goBack();
  for (const tab of [frozen, unloaded]) {
    await sees(tab, "This cluster requires authentication.");
    await seesOnlyLogin(tab);
  }
  await page.reload();
  await sees(page, "classified");
});

test("a new password ends live changes, and removes what they have shown", async (t) => {
  const page = await openAs(t, "cleo", "keys?prefix=/private/&tab=live");
  await sees(page, "Watching");
  await asRoot("put /private/news classified");
  await sees(page, "classified");
  await Promise.all([endOfWatch(page), changePassword("cleo")]);
  await sees(page, "Your session has ended.");
  await seesOnlyLogin(page);

  await logIn(page, "cleo", "new");
  await sees(page, "Watching, 0 changes");
});

test("an expired token ends live changes", async (t) => {
  const member = await startMember(t, async (directory) => {
    await writeFile(join(directory, "key"), randomBytes(32).toString("hex"));
    return ["--auth-token", `jwt,priv-key=${join(directory, "key")},sign-method=HS256,ttl=15s`];
  });
  for (const line of ENABLE) await member.etcdctl(line);
  const page = await open(t, "cluster");
  await page.goto(`${member.origin}/console/#/keys?prefix=/private/&tab=live`);
  await logIn(page, "root", "root-password");
  await sees(page, "Watching");
  await endOfWatch(page);
  await sees(page, "Your session has ended.");
  await seesOnlyLogin(page);
});

test("the dialog of an ended session leaves the page, and another user does not get it back", async (t) => {
  const page = await openAs(t, "dan", "key?name=/private/plan");
  await press(page, "Edit");
  await page.keyboard.type("unsaved ");
  await changePassword("dan");
  await seesOnlyLogin(page);

  await logIn(page, "root", "root-password");
  await sees(region(page, "Value"), "classified");
  assert.equal(await page.locator("dialog").count(), 0);
});

test("the report of an upload is not shown to the next user", async (t) => {
  const page = await openAs(t, "eve", "keys?prefix=/private/");
  await press(page, "Upload");
  const buffer = Buffer.from("keys:\n  /private/uploaded: 1\n");
  await page.locator("[type=file]").setInputFiles({ name: "keys.yaml", mimeType: "", buffer });
  await sees(page, "This creates 1 key.");
  await press(page.getByRole("dialog"), "Upload");
  await sees(page, "The upload has changed 1 key.");
  await changePassword("eve");
  await seesOnlyLogin(page);

  await logIn(page, "root", "root-password");
  await sees(page.locator("tbody"), "uploaded");
  assert.equal(await page.getByText("The upload has changed").count(), 0);
});

test("the pages that a user has visited are not linked for the next one", async (t) => {
  const lines = Array.from({ length: 201 }, (_, index) => `  /paged/${1000 + index}: 1\n`);
  await writeFile(join(cluster.directory, "paged.yaml"), `keys:\n${lines.join("")}`);
  await asRoot(`load --yes ${join(cluster.directory, "paged.yaml")}`);
  const page = await openAs(t, "fay", "keys?prefix=/paged/");
  for (const first of ["1100", "1200"]) {
    await follow(page, "Next");
    await sees(page.locator("tbody"), first);
  }
  await changePassword("fay");
  await logIn(page, "root", "root-password");
  await sees(page.locator("tbody"), "1200");
  assert.doesNotMatch(await page.content(), /paged\/1100/);
});

test("the login form goes when authentication is turned off, and the page when it is turned on", async (t) => {
  const page = await open(t, "keys?prefix=/private/");
  await loginForm(page).waitFor();
  await asRoot("auth disable");
  await loginForm(page).waitFor({ state: "detached" });
  await follow(page, "plan");
  await sees(page, "classified");

  await cluster.etcdctl("auth enable");
  await seesOnlyLogin(page);
});
