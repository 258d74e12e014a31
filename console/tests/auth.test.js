// Logins with a password, and what root and a restricted user see.

import assert from "node:assert/strict";
import { test } from "node:test";
import { confirm, follow, logIn, press, region, sees, setUp } from "./browser.js";

const { cluster, open } = await setUp();
await cluster.call("lease/grant", { ID: 7, TTL: 600 });
await cluster.putAll(["/app/config", "/shared/motd", "/range/b", "/range/z"]);
await cluster.put("/secret/plan", "hidden", "7");
for (const line of [
  "user add root:root-password",
  "user grant-role root root",
  "user add alice:alice-password",
  "role add app",
  "role grant-permission app readwrite /app/ --prefix",
  "role grant-permission app read /shared/motd",
  "role grant-permission app read /range/a /range/c",
  "user grant-role alice app",
  "auth enable",
]) {
  await cluster.etcdctl(line);
}

test("root logs in, arrives at the link, sees all users, and logs out", async (t) => {
  const page = await open(t, "key?name=/secret/plan");
  await logIn(page, "root", "wrong");
  await sees(page, "The user or the password is wrong.");
  await logIn(page, "root", "root-password");
  await sees(page, "hidden");
  assert.deepEqual(await page.context().cookies(), []);

  await page.reload();
  await follow(page, "Users and roles");
  await sees(region(page, "Users"), "alice");
  await sees(region(page, "Roles"), "/shared/motd");

  await press(page, "Log out");
  await sees(page, "This cluster requires authentication.");
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

test("an upload with one key that the user may not write changes none", async (t) => {
  const page = await open(t, "keys?prefix=/app/");
  await logIn(page, "alice", "alice-password");
  await press(page, "Upload");
  const lines = Array.from({ length: 200 }, (_, index) => `  /app/uploaded/${index}: 1\n`);
  const buffer = Buffer.from(`keys:\n${lines.join("")}  /shared/motd: mine\n`);
  await page.locator("[type=file]").setInputFiles({ name: "keys.yaml", mimeType: "", buffer });
  await sees(page, "permission denied for the key /shared/motd; nothing was changed");
  await press(page.getByRole("dialog"), "Upload");
  await sees(page, "There is no preview. Nothing was written.");
  assert.equal(await cluster.etcdctl("get /app/uploaded/ --prefix", ["--user", "root:root-password"]), "");
});

test("a restricted user is offered its own keys, and sees nothing else", async (t) => {
  const page = await open(t, "keys");
  await logIn(page, "alice", "alice-password");
  await sees(page, "Your roles may read");
  await follow(page, "/app/");
  await follow(page, "config");
  await press(page, "Edit");
  await confirm(page, "Save");

  await follow(page, "Keys");
  await follow(page, "/range/a");
  await sees(page, "/range/b");
  await sees(page, "1 key");

  await follow(page, "Keys");
  await follow(page, "/shared/motd");
  await press(page, "Edit");
  await press(page, "Save");
  await sees(page.getByRole("dialog"), "Permission denied.");
  await press(page, "Cancel");

  for (const [view, text] of [
    ["leases", "You may not list the leases"],
    ["leases?id=7", "The keys are hidden"],
    ["access", "Only your own user and roles are shown."],
    ["activity", "Only requests for keys that you may read are shown."],
    ["keys?tab=live", "Permission denied."],
    ["cluster", "3 of 3 voters available"],
  ]) {
    await page.goto(`${cluster.origin("m1")}/console/#/${view}`);
    await sees(page, text);
    assert.doesNotMatch(await page.locator("main").innerText(), /secret/);
  }
  await page.goto(`${cluster.origin("m1")}/console/#/key?name=/secret/plan`);
  await sees(page, "Permission denied.");
});

test("a refused token asks for a login, and an open editor keeps its text", async (t) => {
  const page = await open(t, "key?name=/app/config");
  await logIn(page, "alice", "alice-password");
  await press(page, "Edit");
  await page.getByRole("textbox", { name: "Value" }).fill("unsaved");

  await cluster.call("auth/authenticate", { name: "root", password: "root-password" }).then(({ token }) =>
    fetch(`${cluster.origin("m1")}/v3/auth/user/changepw`, {
      method: "POST",
      headers: { Authorization: token },
      body: JSON.stringify({ name: "alice", password: "new-password" }),
    }),
  );
  await sees(page, "Your session has ended.");
  await logIn(page, "alice", "new-password");
  await page.getByRole("dialog", { name: "Log in" }).waitFor({ state: "detached" });
  await confirm(page, "Save");
  await sees(region(page, "Value"), "unsaved");
});

test("without a quorum a token or a password opens the Cluster page, and the login completes later", async (t) => {
  const earlier = await open(t, "cluster");
  await logIn(earlier, "root", "root-password");
  await sees(earlier, "3 of 3 voters available");
  await cluster.kill("m2");
  await cluster.kill("m3");
  await earlier.reload();
  await sees(region(earlier, "Health"), "m2 and m3 are unreachable");

  const page = await open(t, "cluster");
  await logIn(page, "root", "wrong");
  await sees(page, "The user or the password is wrong.");
  await logIn(page, "root", "root-password");
  await sees(region(page, "Health"), "m2 and m3 are unreachable");
  await sees(page, "A login needs a quorum.");
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify([sessionStorage, localStorage])), /password/);

  await follow(page, "Keys");
  await sees(page, "This request needs a login");
  await cluster.restart();
  await sees(page, "/secret/");
});
