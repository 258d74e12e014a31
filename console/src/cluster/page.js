// The Cluster page. It shows only the survey, so it works without a quorum.

import { visible } from "../lib/bytes.js";
import { h, patch } from "../lib/dom.js";
import { clock, count, hexId, latency, number, plural, rate, size } from "../lib/format.js";
import { icon } from "../lib/icons.js";
import { badge, card, copyable, empty, facts, heading, table } from "../lib/widgets.js";
import { chart } from "./chart.js";
import { health, largest, monitor, onSurvey, stateOf } from "./monitor.js";
import { topology } from "./topology.js";

/** A text of the diagnosis, in which backticks enclose code. A member's name keeps its case. @param {string} text */
function prose(text) {
  const isName = monitor.survey?.members.some(({ name }) => text.startsWith(name));
  const capitalized = isName ? text : text.replace(/^[a-z](?=[a-z]*[ ;,])/, (letter) => letter.toUpperCase());
  return visible(capitalized)
    .split("`")
    .map((part, index) => (index % 2 ? h("code", part) : part));
}

/** @param {Survey} survey */
function headline(survey) {
  const { summary = "", leader, voters, quorum = 0, available = 0, spare } = survey.diagnosis;
  const { tone } = health();
  return h(
    `section.card.headline.${tone}`,
    { "aria-label": "Health" },
    icon(tone),
    h(
      "div.summary",
      h("h2", { "aria-live": "polite" }, monitor.error ? "The state is unknown" : prose(summary)),
      h(
        "p.muted",
        monitor.error ? `At ${clock(monitor.time)}: ` : "",
        `${available} of ${plural(voters, "voter")} available; the quorum is ${quorum}`,
        available >= quorum ? `, with ${spare || "none"} to spare.` : ". This member reaches too few to accept writes.",
      ),
    ),
    facts({
      Leader: leader ? visible(leader) : "none",
      Term: count(largest(survey, "term")),
      Revision: count(largest(survey, "revision")),
      Keys: count(largest(survey, "keys")),
    }),
  );
}

/** @param {Finding} finding */
function findingItem({ code, severity, summary, evidence, advice, command }) {
  const tone = severity === "CRITICAL" ? "bad" : severity ? "warn" : "info";
  return h(
    "li",
    { "data-code": code },
    h("div.row", badge(tone, (severity ?? "note").toLowerCase()), h("strong", prose(summary))),
    evidence && h("p.muted", prose(`${evidence}.`)),
    advice && h("p", prose(`${advice}.`)),
    command && copyable(visible(command)),
  );
}

/** @param {Finding[]} findings */
const findingsCard = (findings) =>
  card(
    "Findings",
    h("code", "etcdctl doctor"),
    findings.length ? h("ul.findings", findings.map(findingItem)) : empty("good", "No findings", "All checks passed."),
  );

function eventsCard() {
  const items = monitor.events.map(({ time, tone, text }) =>
    h("li", h("time.muted", clock(time)), h(`span.dot.${tone}`), h("span", text)),
  );
  return card(
    "Events",
    "since the console was opened",
    items.length ? h("ol.events", items) : empty("clock", "No events", "Elections and failures appear here."),
  );
}

/** The name and the state of a member, as two cells. @param {Member} member */
export function memberCells(member) {
  const { tone, label } = stateOf(member);
  return [h("strong", visible(member.name)), h("span", { title: member.error }, badge(tone, label))];
}

/** @param {Member} member */
function memberRow(member) {
  const { id, observation: seen, client_urls = [], lag } = member;
  const known = [...memberCells(member), h("code", hexId(id)), h("code", visible(client_urls.join(", ")))];
  if (!seen) return [...known, "–", "–", "–", "–"];
  const quota = number(seen.quota_bytes) > 0 && h("span.muted", ` of ${size(seen.quota_bytes)}`);
  const version = visible(`${seen.program ?? ""} ${seen.version ?? ""}`);
  return [...known, version, count(seen.applied), count(lag), [size(seen.size_bytes), quota]];
}

/** @param {import("../lib/route.js").View} view */
export async function clusterPage({ root, signal }) {
  const columns = ["Name", "State", "ID", "Client URLs", "Version", ">Applied", ">Lag", ">Size"];
  onSurvey(signal, (survey) =>
    patch(
      root,
      heading("Cluster", ""),
      headline(survey),
      h(
        "div.overview",
        card("Topology", plural(survey.members.length, "member"), topology(survey.members)),
        h(
          "div.charts",
          chart("Requests per second", { reads: "reads", writes: "writes" }, rate, 10),
          chart("Latency, 99th percentile", { request: "request", sync: "sync" }, latency, 0.001),
          chart("Watch events per second", { events: "events" }, rate, 10),
          chart("Database size", { total: "size", "in use": "used" }, size, 1000),
        ),
      ),
      h("div.columns.reports", findingsCard(survey.diagnosis.findings ?? []), eventsCard()),
      card("Members", "", table(columns, survey.members.map(memberRow))),
    ),
  );
}
