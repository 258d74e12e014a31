// The Cluster page. It shows only the survey, so it works without a quorum.

import { visible } from "../lib/bytes.js";
import { h, patch } from "../lib/dom.js";
import { clock, count, duration, hexId, latency, number, plural, rate, size } from "../lib/format.js";
import { icon } from "../lib/icons.js";
import { link } from "../lib/route.js";
import { badge, card, choices, copyable, empty, explain, facts, heading, notice, table } from "../lib/widgets.js";
import { backupCard } from "./backup.js";
import { certificatesCard } from "./certificates.js";
import { chart } from "./chart.js";
import { eventsCard } from "./events.js";
import { health, largest, monitor, onSurvey, stateOf } from "./monitor.js";
import { prose, toneOf } from "./prose.js";
import { keepRecords, PERIODS, timeline } from "./timeline.js";
import { topology } from "./topology.js";

/** The codes of the critical findings that the summary of a diagnosis tells already. */
const SUMMARIZED = ["no-quorum", "no-leader", "unreachable", "no-answer", "two-histories", "other-history"];

/** The worst that holds. An alarm matters more than who leads. @param {Diagnosis} diagnosis */
function verdict({ summary = "", leader, findings = [] }) {
  const worst = findings.find(({ code, severity }) => severity === "CRITICAL" && !SUMMARIZED.includes(code));
  return leader && worst ? worst.summary : summary;
}

/** The diagnosis counts a voter that hangs as available, while another is connected to it. @param {Survey} survey */
function availability({ members, diagnosis: { voters, quorum = 0, available = 0, spare } }) {
  const { length: silent } = members.filter(({ is_learner, state, error }) => !is_learner && state && error);
  const answering = `${available - silent} of ${plural(voters, "voter")} available`;
  if (silent) return `${answering}, and ${silent} connected without answering; the quorum is ${quorum}.`;
  if (available < quorum) return `${answering}; the quorum is ${quorum}. This member reaches too few to accept writes.`;
  return `${answering}; the quorum is ${quorum}, with ${spare || "none"} to spare.`;
}

/** @param {Survey} survey */
function headline(survey) {
  const { leader } = survey.diagnosis;
  const { tone } = health();
  return h(
    `section.card.headline.${tone}`,
    { "aria-label": "Health" },
    icon(tone),
    h(
      "div.summary",
      h("h2", { "aria-live": "polite" }, monitor.error ? "The state is unknown" : prose(verdict(survey.diagnosis))),
      h("p.muted", monitor.error ? `At ${clock(monitor.time)}: ` : "", availability(survey)),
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
  return h(
    "li",
    { "data-code": code },
    h("div.row", badge(toneOf(severity), (severity ?? "note").toLowerCase()), h("strong", prose(summary))),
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

/** @param {import("./timeline.js").Timeline} shown */
const charts = (shown) =>
  h(
    "div.charts",
    chart(shown, "Requests per second", { reads: "reads", writes: "writes" }, rate, 10, true),
    chart(shown, "Latency, 99th percentile", { request: "request", sync: "sync" }, latency, 0.001),
    chart(shown, "Watch events per second", { events: "events" }, rate, 10),
    chart(shown, "Database size", { total: "size", "in use": "used" }, size, 1000),
  );

/** The name and the state of a member, as two cells. @param {Member} member */
export function memberCells(member) {
  const { tone, label } = stateOf(member);
  return [h("strong", visible(member.name)), h("span", { title: member.error }, badge(tone, label))];
}

/** @param {ReplicaLag} lag */
const describeLag = ({ revisions, seconds }) =>
  revisions === undefined
    ? `unknown for ${duration(seconds)}`
    : `${plural(revisions, "revision")}, ${duration(seconds)}`;

/** @param {Member} member */
function memberRow(member) {
  const { id, observation: seen, client_urls = [], lag, replica_lag: behind } = member;
  const known = [...memberCells(member), h("code", hexId(id)), h("code", visible(client_urls.join(", ")))];
  // The leader knows this also of a replica that has not answered.
  const replicaLag = behind && describeLag(behind);
  if (!seen) return [...known, "–", "–", replicaLag ?? "–", "–"];
  const quota = number(seen.quota_bytes) > 0 && h("span.muted", ` of ${size(seen.quota_bytes)}`);
  const version = visible(`${seen.program ?? ""} ${seen.version ?? ""}`);
  return [...known, version, count(seen.applied), replicaLag ?? count(lag), [size(seen.size_bytes), quota]];
}

/** @param {import("../lib/route.js").View} view */
export async function clusterPage({ root, params, signal }) {
  const columns = ["Name", "State", "ID", "Client URLs", "Version", ">Applied", ">Lag", ">Size"];
  const period = PERIODS.find(({ name }) => name === params.period) ?? PERIODS[1];
  const periods = Object.fromEntries(PERIODS.map(({ name, label }) => [label, link("cluster", { period: name })]));
  const records = keepRecords(period, signal, draw);

  function draw() {
    const { survey, now, samples } = monitor;
    if (!survey) return;
    const { members, diagnosis, events = {} } = survey;
    const problem = records.error && !monitor.error && explain(records.error);
    patch(
      root,
      heading("Cluster", "", choices("switch", period.label, periods)),
      headline(survey),
      h(
        "div.overview",
        card("Topology", plural(members.length, "member"), topology(members)),
        charts(timeline(period, now, records.samples, samples, events.events ?? [])),
      ),
      h("div.problem", Boolean(problem) && notice("warn", `The earlier figures cannot be loaded. ${problem}`)),
      h(
        "div.columns.reports",
        h("div.page", findingsCard(diagnosis.findings ?? []), backupCard(members)),
        eventsCard(events, period, now),
      ),
      card("Members", "", table(columns, members.map(memberRow))),
      h("div.reports", certificatesCard(members, now)),
    );
  }
  onSurvey(signal, draw);
}
