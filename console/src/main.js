// Starts the console: surveys the cluster each second, asks for a login when needed, and opens the page of the link.

import { accessPage } from "./access.js";
import { activityPage } from "./activity.js";
import { changesPage } from "./changes/page.js";
import { forgetSurveys, monitor, record, recordFailure } from "./cluster/monitor.js";
import { clusterPage } from "./cluster/page.js";
import { drawFrame } from "./frame.js";
import { keyPage } from "./keys/key.js";
import { keysPage } from "./keys/list.js";
import { leasesPage } from "./leases/page.js";
import { call, isDenied, messageOf, needsLogin, poll } from "./lib/api.js";
import { forgetDraft, resumeDraft } from "./lib/dialog.js";
import { h, show } from "./lib/dom.js";
import { currentRoute } from "./lib/route.js";
import { currentToken, endSession, followLogouts, onSessionEnd } from "./lib/session.js";
import { empty, failure, loading } from "./lib/widgets.js";
import { askForLogin, completeLogin, pending } from "./login.js";

const SURVEY_MILLISECONDS = 1000;
const SURVEY_TIMEOUT_SECONDS = 5;
/** A view that has failed for lack of a quorum is loaded again while there is a leader, at most this often. */
const RETRY_MILLISECONDS = 5000;
/** The diagnosis looks for a repeated cause in the same events, so this does not depend on the page. */
const EVENT_SECONDS = 86_400;
const PAGES = new Map([
  ["cluster", clusterPage],
  ["keys", keysPage],
  ["key", keyPage],
  ["changes", changesPage],
  ["leases", leasesPage],
  ["access", accessPage],
  ["activity", activityPage],
]);

const main = /** @type {HTMLElement} */ (document.getElementById("view"));
let leave = new AbortController();
let openedAt = 0;

async function openPage() {
  leave.abort();
  leave = new AbortController();
  openedAt = performance.now();
  const { signal } = leave;
  const { page, params } = currentRoute();
  const focused = main.contains(document.activeElement) && document.activeElement?.id;
  // Each view has its own root, so a late response cannot draw over the next view.
  const root = h("div.page", loading());
  show(main, root);
  drawFrame();
  if (!monitor.survey) return;
  try {
    const open = PAGES.get(page);
    if (open) await open({ root, params, signal });
    else show(root, empty("search", "There is no such page", "Choose one from the menu."));
  } catch (error) {
    root.querySelector(".loading")?.remove();
    root.append(h("div.card", failure(error)));
  }
  if (signal.aborted) return;
  const title = root.querySelector("h1");
  document.title = `${title?.textContent ?? "Console"} · Quorate`;
  // A tab or a page button keeps the focus. Otherwise it moves to the new content, unless the user has moved it.
  if (document.activeElement === document.body || document.activeElement?.closest("#pages")) {
    ((focused && document.getElementById(focused)) || title)?.focus({ preventScroll: true });
  }
  resumeDraft(signal);
}

/** Whether the page was drawn before the latest login. */
let isStale = true;
/** The user of the latest survey, even if its session has ended. @type {string | undefined} */
let user;

/** Removes all that the session has shown. Leaving the view closes its dialogs, watches and requests. */
function clearPage() {
  leave.abort();
  forgetSurveys();
  isStale = true;
  show(main, h("div.page", loading()));
  document.title = "Quorate";
  drawFrame();
}

/** @param {Survey} next */
async function accept(next) {
  const isOtherUser = next.user !== user;
  const hasRecovered = Boolean(monitor.error);
  user = next.user;
  record(next);
  if (isOtherUser) {
    leave.abort();
    forgetDraft();
  }
  if (pending && next.diagnosis.leader) {
    await completeLogin();
    isStale = true;
  }
  const mayRetry = next.diagnosis.leader && performance.now() - openedAt >= RETRY_MILLISECONDS;
  const shouldReload =
    isStale ||
    (hasRecovered && main.querySelector(".state.bad")) ||
    (mayRetry && main.querySelector("[data-needs-quorum]"));
  if (leave.signal.aborted || (shouldReload && !document.querySelector("dialog[open]"))) openPage();
  isStale = false;
}

/** @param {unknown} error */
async function reject(error) {
  const isRefused = needsLogin(error) || isDenied(error) || /authentication failed/.test(messageOf(error));
  if (!isRefused) return recordFailure(error);
  endSession();
  const hint = " A client certificate counts here only if its user has the role quorate-console.";
  const reason = user ? "Your session has ended." : "This cluster requires authentication.";
  await askForLogin(reason + (location.protocol === "https:" ? hint : ""));
}

async function survey() {
  const [token, credentials] = [currentToken(), pending];
  // The answer to an earlier session is dropped. After a refused token, a client certificate may be enough.
  const isCurrent = () => token === currentToken() && credentials === pending;
  const request = { cursor: monitor.survey?.cursor, event_seconds: EVENT_SECONDS, ...credentials };
  try {
    const next = await call("inspect/survey", request, undefined, SURVEY_TIMEOUT_SECONDS);
    if (isCurrent()) await accept(next);
  } catch (error) {
    if (isCurrent()) await reject(error);
  }
  drawFrame();
}

followLogouts();
onSessionEnd(clearPage);
addEventListener("hashchange", () => {
  scrollTo(0, 0);
  openPage();
});
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof Element && event.target.closest("input, textarea, dialog");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  const search = document.getElementById("search");
  if (search) search.focus();
  else location.hash = "#/keys?focus=search";
});
openPage();
poll(SURVEY_MILLISECONDS, new AbortController().signal, survey);
