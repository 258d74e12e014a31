// Opens the console in the system's Chromium. A page error or a CSP violation fails the test.
// With CONSOLE_FROM_DISK=1 the files come from src/, so a change needs no new server.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { startCluster } from "./cluster.js";

/** @import { BrowserContext, BrowserContextOptions, Locator, Page } from "playwright-core" */

const WAIT_MILLISECONDS = 30_000;
const SOURCE = fileURLToPath(new URL("../src", import.meta.url));
const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export function launch() {
  const candidates = (process.env.PATH ?? "").split(delimiter).map((directory) => join(directory, "chromium"));
  const executablePath = candidates.find((path) => existsSync(path));
  if (!executablePath) throw new Error("chromium is not on PATH");
  return chromium.launch({ executablePath, args: FLAGS });
}

/** Keeps the headers of the real response. @param {BrowserContext} context */
export async function serveFromDisk(context) {
  /** @type {Record<string, string> | undefined} */
  let headers;
  await context.route(/\/console\/(?!api\/)/, async (route) => {
    const url = new URL(route.request().url());
    headers ??= (await route.fetch({ url: `${url.origin}/console/` })).headers();
    const kept = Object.entries(headers).filter(([name]) => !/^(content-(type|length|encoding)|etag)$/.test(name));
    const path = join(SOURCE, url.pathname.slice("/console/".length) || "index.html");
    await route.fulfill({ path, headers: Object.fromEntries(kept) });
  });
}

/** Starts a cluster and a browser, which stop after the last test of the file. */
export async function setUp({ tls = false } = {}) {
  const cluster = await startCluster({ tls });
  const browser = await launch();
  after(() => Promise.all([browser.close(), cluster.stop()]));

  /**
   * @param {import("node:test").TestContext} t
   * @param {string} view The link after `#/`.
   * @param {BrowserContextOptions & { member?: string }} options
   */
  async function open(t, view, { member = "m1", ...options } = {}) {
    const context = await browser.newContext({ reducedMotion: "reduce", ...options });
    context.setDefaultTimeout(WAIT_MILLISECONDS);
    if (process.env.CONSOLE_FROM_DISK) await serveFromDisk(context);
    const page = await context.newPage();
    /** @type {string[]} */
    const problems = [];
    page.on("pageerror", (error) => problems.push(error.stack ?? error.message));
    page.on("dialog", (dialog) => problems.push(`a script opened a dialog: ${dialog.message()}`));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/i.test(message.text())) problems.push(message.text());
    });
    t.after(async () => {
      await context.close();
      assert.deepEqual(problems, []);
    });
    await page.goto(`${cluster.origin(member)}/console/#/${view}`);
    return page;
  }
  return { cluster, open };
}

/** Waits until the text is visible. @param {Page | Locator} scope @param {string | RegExp} text */
export const sees = (scope, text) => scope.getByText(text).filter({ visible: true }).first().waitFor();

/** @param {Page | Locator} scope @param {string} name */
export const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();

/** @param {Page | Locator} scope @param {string | RegExp} name */
export const follow = (scope, name) => scope.getByRole("link", { name, exact: true }).first().click();

/** A card, by its title. @param {Page} page @param {string} name */
export const region = (page, name) => page.getByRole("region", { name, exact: true });

/** Submits the open dialog, and waits until it closes. @param {Page} page @param {string} action */
export async function confirm(page, action) {
  await press(page.getByRole("dialog"), action);
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** @param {Page} page @param {string} name @param {string} password */
export async function logIn(page, name, password) {
  await page.getByLabel("User", { exact: true }).fill(name);
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
}

/** Undoes the latest change that the page shows. @param {Page} page @param {string} [preview] A text to wait for. */
export async function undo(page, preview = "The undo is") {
  await page.getByRole("button", { name: "Undo", exact: true }).first().click();
  await sees(page.getByRole("dialog"), preview);
  await confirm(page, "Undo");
}
