// The charts and the list of events over an hour and a day. A test cluster is too young, so its surveys get a past.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow, region, sees, setUp } from "./browser.js";

/** @import { Page } from "playwright-core" */

const { cluster, open } = await setUp();
const ATTEMPTS_MAX = 60;

/** Reloads the page with altered surveys. @param {Page} page @param {(now: number, seconds?: number) => object} past */
async function reloadWith(page, past) {
  const now = Date.now() / 1000;
  await page.route("**/inspect/survey", async (route) => {
    const survey = await route
      .fetch()
      .then((response) => response.json())
      .catch(() => undefined);
    if (survey)
      await route.fulfill({ json: { ...survey, ...past(now, route.request().postDataJSON().sample_seconds) } });
  });
  await page.reload();
}

/** @param {Page} page @param {string} title */
const chart = (page, title = "Requests per second") => region(page, title);

test("a new page has the samples that the members have recorded before", async (t) => {
  const page = await open(t, "keys");
  // Each survey of the page is a moment to look again. The first sample may be short, because it begins at the start.
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    if ((await cluster.call("inspect/survey", { sample_seconds: 300 })).samples?.length >= 2) break;
    await page.waitForResponse("**/inspect/survey");
  }
  await page.goto(`${cluster.origin("m1")}/console/`);
  // Without a cursor there are no rates, so the tab has no samples of its own.
  await reloadWith(page, () => ({ cursor: undefined }));
  const points = await chart(page, "Database size").locator("polyline").first().getAttribute("points");
  assert.ok(Number.parseFloat(points ?? "") < 80, `the line begins at ${points}`);
});

test("the page opens with an hour, offers a day, and leaves the gaps in the records open", async (t) => {
  const page = await open(t, "cluster");
  await reloadWith(page, (now, period = 0) => {
    const seconds = period / 240;
    const all = Array.from({ length: 240 }, (_, index) => ({ time: now - (239 - index) * seconds, seconds }));
    const samples = all.map((sample) => ({ ...sample, rates: { reads: period / 12 } })).toSpliced(100, 20);
    const old = { time: now - 7200, kind: "paused", summary: "m2 was paused for 3 s" };
    return { samples: period ? samples : undefined, events: { events: [old] } };
  });
  await sees(chart(page), /^1 h$/);
  assert.equal(await chart(page).locator(".axis span").first().textContent(), "300");
  await sees(region(page, "Events"), "None was recorded in the last hour.");
  const [first, second] = await chart(page)
    .locator(".series-0 polyline")
    .evaluateAll((lines) => lines.map((line) => line.getBoundingClientRect().toJSON()));
  assert.ok(second.left - first.right > 10);
  assert.equal(await page.locator(".marker").count(), 0);

  await follow(page, "1 earlier event in the last day");
  await sees(chart(page), /^1 d$/);
  await chart(page).locator(".axis", { hasText: "8,000" }).waitFor();
  await sees(region(page, "Events"), "m2 was paused for 3 s");
  await follow(page, "5 minutes");
  await sees(chart(page), /^5 min$/);
});

test("hundreds of events share a few markers, and a change of the leader is not lost among them", async (t) => {
  const page = await open(t, "cluster");
  await reloadWith(page, (now) => {
    /** @type {ClusterEvent[]} */
    const events = Array.from({ length: 500 }, (_, index) => ({
      time: now - 3500 + 7 * index,
      kind: "peer-lost",
      severity: "WARNING",
      summary: `loss ${index}`,
    }));
    Object.assign(events[250], {
      cause: "slow-log",
      summary: "m2 handed over to m1",
      evidence: "its syncs took 2.4 s",
    });
    return { events: { events } };
  });
  await sees(region(page, "Events").getByRole("listitem").first(), "Loss 499");
  await sees(region(page, "Events"), "also lists 300 older events");
  const markers = await chart(page).locator(".marker").count();
  assert.ok(markers >= 10 && markers <= 21, `${markers} markers`);

  const dot = await chart(page, "Database size")
    .locator(".marker", { hasText: "handed over" })
    .locator("circle")
    .boundingBox();
  assert.ok(dot);
  await page.mouse.move(dot.x + dot.width / 2, dot.y + 20);
  await sees(chart(page, "Database size"), "Its syncs took 2.4 s.");
  await sees(chart(page, "Database size"), /and \d+ more events/);
});

test("a browser with a wrong clock shows the same events", async (t) => {
  const page = await open(t, "cluster?period=5m");
  await page.clock.setSystemTime(Date.now() + 3 * 3_600_000);
  await page.reload();
  await region(page, "Events").locator("[data-kind=leader-elected]").waitFor();
  assert.ok(await chart(page).locator(".marker").count());
});
