// The list of leases follows the cluster, and can be searched.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow, sees, setUp } from "./browser.js";

const { cluster, open } = await setUp();

/** @param {number} ID */
const grant = (ID) => cluster.call("lease/grant", { ID, TTL: 600 });

test("the list follows new leases, and keys that move between them", async (t) => {
  await grant(1);
  await cluster.put("/moving", "1", "1");
  const page = await open(t, "leases");
  const rows = page.locator("tbody tr");
  await sees(rows.first(), "/moving");

  await grant(2);
  await cluster.put("/moving", "1", "2");
  await sees(rows.first(), "none");
  await sees(rows.nth(1), "/moving");
});

test("a lease is found by a part of its id or of any of its keys", async (t) => {
  await grant(0xabc123);
  for (const key of ["/a", "/b", "/c", "/services/Zebra"]) await cluster.put(key, "1", `${0xabc123}`);
  for (const query of ["ABC1", "zebra"]) {
    const page = await open(t, "leases");
    await sees(page, "3 leases");
    await page.getByRole("searchbox").fill(query);
    await page.keyboard.press("Enter");
    await sees(page, /^1 lease$/);
    await sees(page, "0000000000abc123");
    assert.equal(await page.getByText("/services/Zebra").count(), query === "zebra" ? 1 : 0);
  }
});

test("a search of many leases says how far it has come, and continues", async (t) => {
  for (let start = 1000; start < 1500; start += 50) {
    await Promise.all(Array.from({ length: 50 }, (_, offset) => grant(start + offset)));
  }
  await cluster.put("/needle", "1", "1499");
  const page = await open(t, "leases?search=needle");
  await sees(page, "The keys of the leases 1 to 500 of 503 were searched.");
  await sees(page, "No lease matches");
  await follow(page, "Search the next");
  await sees(page, "/needle");
});
