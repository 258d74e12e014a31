// Browsing keys, values and leases.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow, press, region, sees, setUp } from "./browser.js";
import { stored } from "./kubernetes.js";

const { cluster, open } = await setUp();

/** @param {string} prefix @param {number} length */
const numbered = (prefix, length) => Array.from({ length }, (_, index) => prefix + `${index}`.padStart(3, "0"));

/** A short length-delimited protobuf field. @param {number} number @param {string} content */
const field = (number, content) => String.fromCharCode((number << 3) | 2, content.length) + content;

test("an empty cluster, a wrong link and a wrong escape each have a clear state", async (t) => {
  const page = await open(t, "keys");
  await sees(page, "No keys");
  for (const [view, text] of [
    ["leases", "No leases"],
    ["access", "Authentication is off"],
    ["key?name=absent", "This key does not exist"],
    ["leases?id=abc", "No such lease"],
    ["nothing", "There is no such page"],
    ["keys?prefix=%5Cq", "\\q is not an escape"],
  ]) {
    await page.goto(`${cluster.origin("m1")}/console/#/${view}`);
    await sees(page, text);
  }
});

test("a prefix is paged, sorted by size and searched", async (t) => {
  await cluster.putAll(numbered("/paged/item-", 250));
  await cluster.put("/paged/z/large", "x".repeat(50_000));
  const page = await open(t, "keys");
  await follow(page, "/paged/");
  await sees(page, "251 keys");
  assert.equal(await page.locator("tbody tr").count(), 100);

  await follow(page, "Next");
  await sees(page, "item-100");
  await follow(page, "Next");
  await sees(page, "item-249");
  await follow(page, "Previous");
  await sees(page, "item-199");
  await page.reload();
  await sees(page, "item-100");

  await follow(page, "Size");
  await sees(page.locator("tbody tr").first(), "z/");

  await page.getByRole("searchbox").fill("larg");
  await page.keyboard.press("Enter");
  await sees(page, "z/large");
  assert.equal(await page.locator("tbody tr").count(), 1);
});

test("old versions are added up by prefix", async (t) => {
  await cluster.put("/jobs/report", "x".repeat(50_000));
  await cluster.put("/jobs/report", "done");
  const page = await open(t, "keys");
  await follow(page, "Old versions");
  await sees(page, "of overwritten and deleted versions");
  await follow(page, "/jobs/");
  await follow(page, "report");
  await sees(page.locator("ins"), "done");
});

test("keys and values that look like HTML stay text", async (t) => {
  const markup = `<img src=x onerror="alert(1)"><b>&amp;#?%20+`;
  await cluster.put(`/html/${markup}`, `<script>alert(1)</script>${markup}`);
  const page = await open(t, "keys?prefix=/html/");
  await follow(page, markup);
  await sees(region(page, "Value"), `<script>alert(1)</script>${markup}`);
  await follow(page, "History");
  await sees(page.locator("ins"), markup);
  assert.equal(await page.locator("main img, main script, main b").count(), 0);
});

test("binary keys are escaped, and their links work", async (t) => {
  const key = Buffer.concat([Buffer.from("/binary/é\u202e\\\n\x1b"), Buffer.from([0, 0xff])]);
  await cluster.put(key, Buffer.from([0, 1, 0xfe, 0x41]));
  const page = await open(t, "keys?prefix=/binary/");
  await follow(page, String.raw`é\xe2\x80\xae\\\n\x1b\x00\xff`);
  await page.reload();
  await sees(page, "00 01 fe 41");
  await follow(page, "Text");
  await sees(page, String.raw`\x00\x01\xfeA`);
});

test("a very long key fits the page, and a large value is shown in parts", async (t) => {
  const key = `/long/${"k".repeat(20_000)}`;
  await cluster.put(key, "0123456789".repeat(100_000));
  const page = await open(t, "keys?prefix=/long/");
  await follow(page, /^k+…$/);
  await sees(page, "3 % of the value is shown.");
  await press(page, "Show more");
  await sees(page, "6 % of the value is shown.");
  assert.equal(await page.locator(".copyable code").textContent(), key);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
});

test("JSON is indented, and large numbers keep their digits", async (t) => {
  await cluster.put("/json", '{"id":18446744073709551615,"tags":[],"text":"a,\\"b\\":{"}');
  const page = await open(t, "key?name=/json");
  const expected = '{\n  "id": 18446744073709551615,\n  "tags": [],\n  "text": "a,\\"b\\":{"\n}';
  assert.equal(await page.locator("pre").textContent(), expected);
});

test("Kubernetes objects show their kind, namespace and name", async (t) => {
  const type = field(1, field(1, "v1") + field(2, "Pod"));
  await cluster.put("/registry/pod", `k8s\0${type}${field(2, field(1, field(1, "web-0") + field(3, "shop")))}`);
  const metadata = { name: "tls", namespace: "edge" };
  await cluster.put("/registry/crd", JSON.stringify({ apiVersion: "x.io/v1", kind: "Certificate", metadata }));
  await cluster.put("/registry/secret", "k8s:enc:aescbc:v1:key1:\x01\x02");
  const page = await open(t, "keys?prefix=/registry/");
  for (const [name, ...expected] of [
    ["pod", "Pod", "shop", "web-0", "v1"],
    ["crd", "Certificate", "edge", "tls", "x.io/v1"],
    ["secret", "encrypted", "aescbc", "key1"],
  ]) {
    await follow(page, name);
    await region(page, "Kubernetes object").waitFor();
    assert.deepEqual(await region(page, "Kubernetes object").locator("dd").allTextContents(), expected);
    await page.goBack();
  }
});

test("a Kubernetes object is shown and compared as YAML", async (t) => {
  await cluster.put("/objects/pod", stored("pod"));
  await cluster.put("/objects/pod", stored("pod", "postgres", "pgsql:18"));
  const page = await open(t, "key?name=/objects/pod");
  await sees(page.locator("pre"), "- image: pgsql:18");
  assert.doesNotMatch(await page.locator("pre").innerText(), /managedFields/);
  await press(page, "Show managed fields");
  await sees(page, "manager: kube-controller-manager");
  await follow(page, "Hex");
  await sees(page, "6b 38 73 00");

  await follow(page, "History");
  await page.locator("ins").waitFor();
  const changed = await page.locator("del, ins").allTextContents();
  assert.deepEqual(changed, ["  - image: postgres", "  - image: pgsql:18"]);
});

test("a Secret is masked until its data is asked for", async (t) => {
  await cluster.put("/objects/secret", stored("secret"));
  await cluster.put("/objects/secret", stored("secret", "hunter2", "hunter3"));
  const page = await open(t, "key?name=/objects/secret");
  /** @param {string} text */
  async function seesMasked(text) {
    await sees(page, text);
    assert.doesNotMatch(await page.content(), /hunter|aHVudGVy/);
  }
  await seesMasked("password: (masked)");
  await press(page, "Show secrets");
  await sees(page, "password: aHVudGVyMw==");
  await press(page, "Hide secrets");
  await seesMasked("password: (masked)");
  await press(page, "Delete");
  await page.getByRole("dialog").locator("del").first().waitFor();
  await seesMasked("password: (masked)");
  await press(page, "Cancel");

  await follow(page, "History");
  await seesMasked("password: (masked, changed)");
  await press(page, "Show secrets");
  await sees(page.locator("del"), "password: aHVudGVyMg==");
});

test("a search of values marks the match, stays below its prefix, and shows nothing of a Secret", async (t) => {
  await cluster.put("/grep/config", `${"é".repeat(50)}x\nhost: hunter.example\n`);
  await cluster.put("/grep/hunter", "other");
  await cluster.put("/grep/secret", stored("secret"));
  await cluster.put("/grep/unrelated", "hunted");
  await cluster.put("/grep0", "hunter");
  const page = await open(t, "keys?prefix=/grep/");
  await page.getByRole("searchbox").fill("hunter");
  await page.getByLabel("Search values too").check();
  await sees(page, "3 matches in 4 keys.");
  assert.deepEqual(await page.locator("td").allTextContents(), [
    ...["config", `…${"é".repeat(16)}x host: hunter.example `],
    ...["hunter", "Only the key matches."],
    ...["secret", "A Kubernetes object matches. It may be a Secret, and is not shown."],
  ]);
  assert.equal(await page.locator("mark").textContent(), "hunter");
});

test("a search of values continues on the next page without a gap", async (t) => {
  await cluster.putAll(numbered("/many/", 150), "a\0b");
  const page = await open(t, "keys?prefix=/many/&values=1&search=a\\x00");
  await sees(page, "100 matches in 100 keys. More keys remain");
  await follow(page, "Next");
  await sees(page, "50 matches in 50 keys.");
  assert.equal(await page.locator("td").first().textContent(), "100");
});

test("an object that the member does not decode keeps its page, and its bytes are shown only on request", async (t) => {
  await cluster.put("/objects/refused", stored("secret"));
  const page = await open(t, "keys?prefix=/objects/");
  await page.route("**/api/decode", (route) => route.fulfill({ status: 413 }));
  await follow(page, "refused");
  await sees(page, "The value cannot be decoded.");
  assert.doesNotMatch(await page.content(), /hunter|6b 38 73 00/);
  await follow(page, "Hex");
  await sees(page, "6b 38 73 00");
});

test("live changes are bounded, and the watch ends with the view", async (t) => {
  const page = await open(t, "keys?prefix=/live/&tab=live");
  await sees(page, "Watching, 0 changes");
  await cluster.put("/elsewhere", "1");
  await cluster.putAll(numbered("/live/", 5000));
  await cluster.etcdctl("del /live/007");
  await sees(page, "Watching, 5,001 changes");
  await sees(page.locator("tbody tr").first(), "deleted");
  assert.equal(await page.locator("tbody tr").count(), 100);

  await press(page, "Pause");
  await press(page, "Resume");
  await sees(page, "Watching");
  const ended = page.waitForEvent("requestfailed", (request) => request.url().endsWith("/watch"));
  await follow(page, "Browse");
  await ended;
});

test("leases are paged, and link to their keys", async (t) => {
  for (let ID = 1; ID <= 30; ID++) await cluster.call("lease/grant", { ID, TTL: 600 });
  const ID = "9223372036854775807";
  await cluster.call("lease/grant", { ID, TTL: 7200 });
  await cluster.put("/leased", "held", ID);
  const page = await open(t, "leases");
  await sees(page, "31 leases, page 1 of 2");
  await follow(page, "Next");
  await follow(page, "7fffffffffffffff");
  await sees(page.locator(".facts"), /^2 h$/);
  await follow(page, "/leased");
  await sees(page, "held");
  await sees(page, "7fffffffffffffff");
});

test("a key is found and edited with the keyboard alone", async (t) => {
  await cluster.put("/keyboard/needle", "old");
  const page = await open(t, "cluster");
  /** @param {string} text */
  async function tabTo(text) {
    for (let step = 0; step < 20; step++) {
      await page.keyboard.press("Tab");
      if ((await page.evaluate(() => document.activeElement?.textContent)) === text) return;
    }
    assert.fail(`Tab does not reach ${text}`);
  }
  await sees(page, "Topology");
  await page.keyboard.press("/");
  await page.locator("#search:focus").waitFor();
  await page.keyboard.type("/needle\n");
  await sees(page, "/keyboard/needle");
  await tabTo("/keyboard/needle");
  await page.keyboard.press("Enter");
  await page.locator("h1:focus", { hasText: "/keyboard/needle" }).waitFor();

  await tabTo("Edit");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Escape");
  await page.locator("button:focus", { hasText: "Edit" }).waitFor();
  await page.keyboard.press("Enter");
  await page.keyboard.type("not/");
  await page.keyboard.press("Control+Enter");
  await sees(region(page, "Value"), "not/old");
});

test("live changes show nothing of a Secret", async (t) => {
  const page = await open(t, "keys?prefix=/watched/&tab=live");
  await sees(page, "Watching");
  await cluster.put("/watched/json", '{"data":{"password":"aHVudGVyMg=="},"apiVersion":"v1","kind":"Secret"}');
  await cluster.put("/watched/protobuf", stored("secret"));
  await cluster.put("/watched/text", "ordinary");
  await sees(page, "Watching, 3 changes");
  const values = await page.locator("td:last-child").allTextContents();
  assert.deepEqual(values, ["ordinary", "(a Kubernetes object)", "(a Kubernetes object)"]);
});

test("a search ignores case, and a backslash needs no escape", async (t) => {
  await cluster.put("/case/Zebra", "stripes");
  await cluster.put("/case/city", "ZÜRICH");
  await cluster.put("/case/json", '{"home":"C:\\\\Users"}');
  await cluster.put("/case/C:\\Users\\new", "C:\\temp\\new");
  const page = await open(t, "keys?prefix=/case/&search=zebra");
  await sees(page.locator("td"), /^Zebra$/);
  await page.getByLabel("Search values too").check();
  await sees(page.locator("td"), "Only the key matches.");
  /** @param {string} query */
  async function search(query) {
    await page.getByRole("searchbox").fill(query);
    await page.keyboard.press("Enter");
  }
  for (const [query, match] of [
    ["zürich", "ZÜRICH"],
    ["c:\\temp\\new", "C:\\temp\\new"],
    ["C:\\\\Users", "C:\\\\Users"],
  ]) {
    await search(query);
    await sees(page.locator("mark"), match);
  }

  await page.goto(`${cluster.origin("m1")}/console/#/keys?prefix=/case/`);
  await sees(page, "4 keys,");
  await search("C:\\Users\\new");
  await sees(page, "1 key,");
});
