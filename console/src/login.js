// Logs in. Without a quorum that is impossible, and the password stays in memory for the survey alone.

import { call, isUnavailable, messageOf, poll } from "./lib/api.js";
import { field } from "./lib/dialog.js";
import { h, show } from "./lib/dom.js";
import { beginSession, onSessionEnd } from "./lib/session.js";
import { button, explain, notice } from "./lib/widgets.js";

const LOGIN_SECONDS = 2;
const STATUS_MILLISECONDS = 2000;

/** The credentials of a login that waits for a quorum. @type {{ name: string, password: string } | undefined} */
export let pending;

onSessionEnd(() => {
  pending = undefined;
});

/** @param {{ name: string, password: string }} credentials */
const authenticate = async (credentials) =>
  (await call("auth/authenticate", credentials, undefined, LOGIN_SECONDS)).token;

/** @param {{ name: string, password: string }} credentials */
async function logIn(credentials) {
  try {
    beginSession(await authenticate(credentials));
    pending = undefined;
  } catch (error) {
    if (!isUnavailable(error) && !/not supported for learner/.test(String(error))) throw error;
    await call("inspect/survey", { local: true, ...credentials });
    beginSession();
    pending = credentials;
  }
}

/** Exchanges the pending credentials for a token. The next survey reports a failure. */
export async function completeLogin() {
  const token = pending && (await authenticate(pending).catch(() => undefined));
  // The user may have logged out in the meantime.
  if (!token || !pending) return;
  beginSession(token);
  pending = undefined;
}

/**
 * Covers the page with the login form until a login succeeds, or authentication is turned off.
 *
 * @param {string} reason
 * @returns {Promise<void>}
 */
export function askForLogin(reason, isOptional = false) {
  // A required login replaces an optional one.
  /** @type {HTMLDialogElement | null} */ (document.querySelector("dialog.login"))?.close();
  const name = h("input", { required: true, autocomplete: "username", autocapitalize: "off", autofocus: true });
  const password = h("input", { type: "password", autocomplete: "current-password" });
  const problem = h("div.problem");
  const submit = h("button.button.primary", "Log in");
  const form = h(
    "form",
    h("img", { src: "logo.svg", alt: "", width: 40, height: 40 }),
    h("div", h("h2", "Log in to Quorate"), h("p.muted", reason)),
    field("User", name),
    field("Password", password),
    problem,
    submit,
    isOptional && button("Cancel", () => dialog.close()),
  );
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog.login", { "aria-label": "Log in", closedby: isOptional ? undefined : "none" }, form);
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (submit.ariaDisabled) return;
    submit.ariaDisabled = "true";
    try {
      await logIn({ name: name.value, password: password.value });
      dialog.close();
    } catch (error) {
      const isWrong = /authentication failed/.test(messageOf(error));
      show(problem, notice("bad", isWrong ? "The user or the password is wrong." : explain(error)));
      password.select();
    }
    submit.ariaDisabled = null;
  };
  document.body.append(dialog);
  dialog.showModal();

  // A survey would tell the same, but each refusal is a line in the audit log.
  const closed = new AbortController();
  poll(STATUS_MILLISECONDS, closed.signal, async () => {
    const status = await call("auth/status", {}, closed.signal).catch(() => undefined);
    if (status && !status.enabled) dialog.close();
  });
  return new Promise((resolve) => {
    dialog.onclose = () => {
      closed.abort();
      dialog.remove();
      resolve();
    };
  });
}
