// The Cluster and Activity pages, with healthy and killed members.

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { follow, press, region, sees, setUp } from "./browser.js";
import { NAMES } from "./cluster.js";

const { cluster, open } = await setUp();
const PUTS_MAX = 20_000;

test("a healthy cluster shows its members, its leader and no findings", async (t) => {
  const page = await open(t, "");
  await sees(page, "3 of 3 voters available; the quorum is 2, with 1 to spare.");
  await sees(page, "No findings");
  await page.getByRole("img", { name: `${await cluster.leader()}: Leader` }).waitFor();
  assert.equal(await page.locator(".topology .link.replicating").count(), 2);

  const { header } = await cluster.call("maintenance/status", {});
  await sees(region(page, "Members"), BigInt(header.member_id).toString(16));
  await region(page, "Database size").locator("polyline").first().waitFor({ state: "attached" });
});

test("a survey keeps the selection", async (t) => {
  const page = await open(t, "cluster");
  const id = region(page, "Members").locator("code").first();
  await id.selectText();
  const revision = await cluster.put("/selection", "1");
  await region(page, "Health")
    .locator("dl div", { hasText: `Revision${revision}` })
    .waitFor();
  assert.equal(await page.evaluate(() => getSelection()?.toString()), await id.textContent());
});

test("Activity shows the busiest prefixes at the chosen depth, and the clients", async (t) => {
  const page = await open(t, "activity");
  let isDone = false;
  const load = (async () => {
    for (let put = 0; put < PUTS_MAX && !isDone; put++) await cluster.put(`/busy/orders/${put % 10}`, "x");
  })();
  try {
    const prefixes = region(page, "Busiest prefixes");
    await sees(prefixes, "/busy/orders/");
    await sees(region(page, "Busiest clients"), "127.0.0.1");
    await sees(region(page, "Members"), "Leader");
    await follow(prefixes, "Keys");
    await sees(prefixes, /^\/busy\/orders\/\d$/);
    await follow(prefixes, "1");
    await follow(prefixes, "/busy/");
    await sees(page, "orders/");
  } finally {
    isDone = true;
    await load;
  }
});

test("the member ends a watch when its view is left", async (t) => {
  const activity = await open(t, "activity");
  const watchers = region(activity, "Members").locator("tbody tr", { hasText: "m1" }).locator("td").last();
  const page = await open(t, "keys?prefix=/idle/&tab=live");
  await watchers.filter({ hasText: /^1$/ }).waitFor();
  await follow(page, "Browse");
  await watchers.filter({ hasText: /^0$/ }).waitFor();
});

test("the theme follows the system until it is switched", async (t) => {
  const page = await open(t, "cluster", { colorScheme: "dark" });
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const dark = await background();
  await press(page, "Light theme");
  await page.reload();
  await sees(page, "Dark theme");
  assert.notEqual(await background(), dark);
});

test("no page is wider than a window of 400 pixels", async (t) => {
  const page = await open(t, "cluster", { viewport: { width: 400, height: 800 } });
  for (const title of ["Keys", "Leases", "Users and roles", "Activity", "Cluster"]) {
    await follow(page.getByRole("navigation", { name: "Pages" }), title);
    await page.waitForFunction((title) => document.title.startsWith(title), title);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 400, title);
  }
});

test("the backup's age appears after a snapshot", async (t) => {
  const page = await open(t, "cluster");
  const backup = region(page, "Backup");
  await sees(backup, "no recent backup");
  await sees(region(page, "Certificates"), "No certificates");

  await cluster.etcdctl(`snapshot save ${join(cluster.directory, "backup.db")}`, ["--endpoints", cluster.origin("m2")]);
  await sees(backup, /^recent$/);
  assert.match((await backup.locator("dd").allTextContents()).join(), /^none known,\d+ s old$/);
});

test("killing the leader shows the unreachable member, and a reloaded page still has the cause", async (t) => {
  const leader = await cluster.leader();
  const member = NAMES.find((name) => name !== leader);
  const page = await open(t, "cluster", { member });
  const events = region(page, "Events");
  await sees(page, "with 1 to spare");

  await cluster.kill(leader);
  await sees(page, "with none to spare");
  await sees(region(page, "Findings"), leader);
  await page.getByRole("img", { name: `${leader}: Unreachable` }).waitFor();
  assert.equal(await page.locator(".topology .link.down").count(), 2);

  await page.reload();
  const change = events.locator("[data-kind=leader-changed]", { hasText: leader }).first();
  await change.waitFor();
  assert.notEqual(await change.getAttribute("data-cause"), "unknown");
  await sees(events, `No record from ${leader}.`);
  const chart = region(page, "Requests per second");
  await chart.locator(".marker:has([data-kind=leader-changed])").last().focus();
  await sees(chart.getByRole("tooltip"), await change.locator("p").innerText());

  await cluster.restart();
  await events.getByText("No record from").waitFor({ state: "detached" });
  await sees(events.locator("[data-kind=started]").first(), leader);
  await sees(page, "with 1 to spare");
});

test("without a quorum, the Cluster page names the unreachable members and keys can be read", async (t) => {
  await cluster.put("/survivor", "still here");
  await cluster.kill("m2");
  await cluster.kill("m3");
  const page = await open(t, "cluster");
  await sees(region(page, "Health"), "m2 and m3 are unreachable");
  await sees(page, "No quorum");
  await sees(region(page, "Findings"), "critical");

  await follow(page, "Keys");
  await follow(page, "/survivor");
  await sees(page, "still here");

  await cluster.restart();
  await follow(page, "Cluster");
  await sees(page, "3 of 3 voters available");
});

test("when its own member dies, the console links to the others and reconnects", async (t) => {
  const page = await open(t, "cluster");
  await sees(page, "3 of 3 voters available");
  await cluster.kill("m1");
  await sees(page, "No connection to m1.");
  const other = page.getByRole("alert").getByRole("link", { name: "m2" });
  assert.equal(await other.getAttribute("href"), `${cluster.origin("m2")}/console/#/cluster`);

  await cluster.restart();
  await page.getByRole("alert").waitFor({ state: "detached" });
});
