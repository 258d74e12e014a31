// A page of another origin can neither use the console's API nor frame the console.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { sees, setUp } from "./browser.js";
import { base64 } from "./cluster.js";

const { cluster, open } = await setUp();

/** Opens an empty page on another loopback port, beside an open console. @param {import("node:test").TestContext} t */
async function otherSite(t) {
  const server = createServer((_, response) => response.setHeader("Content-Type", "text/html").end("<body>"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const own = await open(t, "cluster");
  await sees(own, "Topology");
  const page = await own.context().newPage();
  await page.goto(`http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}/`);
  return { own, page };
}

test("another origin cannot write through the console's API", async (t) => {
  const { own, page } = await otherSite(t);
  const request = { url: `${cluster.origin("m1")}/console/api/v3/kv/put`, body: JSON.stringify({ key: base64("k") }) };
  /** @param {typeof request} request */
  const withHeader = ({ url, body }) =>
    fetch(url, { method: "POST", body, headers: { "X-Quorate-Console": "1" } }).then(
      (response) => response.status,
      () => "blocked",
    );

  assert.equal(await page.evaluate(withHeader, request), "blocked");
  await page.evaluate(async ({ url, body }) => {
    await fetch(url, { method: "POST", body, mode: "no-cors", credentials: "include" }).catch(() => {});
  }, request);
  assert.equal(await cluster.get("k"), undefined);

  // The same request succeeds from the console's own origin.
  assert.equal(await own.evaluate(withHeader, request), 200);
  assert.ok(await cluster.get("k"));
});

test("another origin cannot frame the console", async (t) => {
  const { page } = await otherSite(t);
  const refusal = page.waitForEvent("console", (message) => /frame-ancestors/.test(message.text()));
  await page.evaluate(
    async (src) => {
      const frame = document.body.appendChild(Object.assign(document.createElement("iframe"), { src }));
      await new Promise((resolve) => frame.addEventListener("load", resolve));
    },
    `${cluster.origin("m1")}/console/`,
  );
  await refusal;
  assert.equal(await page.frameLocator("iframe").locator("#view").count(), 0);
});
