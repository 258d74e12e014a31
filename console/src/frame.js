// Draws what surrounds every page: the menu, the cluster's health, the user, the theme and a lost connection.

import { forgetChanges } from "./changes/recent.js";
import { health, monitor, servingMember } from "./cluster/monitor.js";
import { visible } from "./lib/bytes.js";
import { h, patch } from "./lib/dom.js";
import { clock } from "./lib/format.js";
import { icon } from "./lib/icons.js";
import { currentRoute, link } from "./lib/route.js";
import { currentToken, logOut } from "./lib/session.js";
import { explain, notice } from "./lib/widgets.js";
import { askForLogin, pending } from "./login.js";

/** @type {[string, string, import("./lib/icons.js").Icon][]} */
const MENU = [
  ["cluster", "Cluster", "cluster"],
  ["keys", "Keys", "key"],
  ["changes", "Recent changes", "undo"],
  ["leases", "Leases", "clock"],
  ["access", "Users and roles", "user"],
  ["activity", "Activity", "pulse"],
];
const THEME = "quorate-theme";
const { dataset } = document.documentElement;
const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

const systemTheme = () => (systemIsDark.matches ? "dark" : "light");
const otherTheme = () => ((dataset.theme || systemTheme()) === "dark" ? "light" : "dark");

/** A return to the system's theme follows the system again. */
function toggleTheme() {
  dataset.theme = otherTheme() === systemTheme() ? "" : otherTheme();
  localStorage.setItem(THEME, dataset.theme);
  drawFrame();
}

function forgetAndLogOut() {
  forgetChanges();
  logOut();
}

/** Links to the same view at the other members. */
function otherConsoles() {
  const others = monitor.survey?.members.filter((member) => member !== servingMember()) ?? [];
  return others.flatMap(({ name, client_urls = [] }) => {
    const url = client_urls.find((url) => /^https?:\/\//.test(url) && URL.canParse(url));
    return url ? [" ", h("a", { href: new URL(`/console/${location.hash}`, url).href }, visible(name))] : [];
  });
}

function lostConnection() {
  const others = otherConsoles();
  return notice(
    "bad",
    h("strong", `No connection to ${visible(servingMember()?.name ?? "the cluster")}. `),
    explain(monitor.error),
    " The console keeps trying.",
    monitor.survey && ` The last survey was at ${clock(monitor.time)}.`,
    others.length > 0 && h("div", "Consoles of other members:", others),
  );
}

/** @param {string} id @param {...import("./lib/dom.js").Child} children */
const draw = (id, ...children) => patch(/** @type {HTMLElement} */ (document.getElementById(id)), ...children);

export function drawFrame() {
  const current = currentRoute().page.replace(/^key$/, "keys");
  const { survey, error } = monitor;
  const { tone, label } = health();
  const serving = servingMember();
  const account =
    currentToken() || pending
      ? h("button", { onclick: forgetAndLogOut }, "Log out")
      : h("button", { onclick: () => askForLogin("A login overrides your certificate.", true) }, "Log in");
  draw(
    "pages",
    MENU.map(([page, title, name]) =>
      h("a", { href: link(page), "aria-current": page === current && "page" }, icon(name), title),
    ),
  );
  draw(
    "session",
    h("div", h(`span.dot.${tone}`), h("span", label), serving && h("small", `via ${visible(serving.name)}`)),
    h(
      "div",
      icon("user"),
      survey?.user ? [h("span.user", visible(survey.user)), account] : survey ? "No authentication" : "–",
    ),
    h("button", { onclick: toggleTheme }, icon("theme"), otherTheme() === "dark" ? "Dark theme" : "Light theme"),
  );
  draw(
    "connection",
    Boolean(error) && lostConnection(),
    pending && notice("warn", "A login needs a quorum. Until there is one, only the Cluster page works."),
  );
  document.body.classList.toggle("offline", Boolean(error));
}

dataset.theme = localStorage.getItem(THEME) ?? "";
systemIsDark.addEventListener("change", drawFrame);
