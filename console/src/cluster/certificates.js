// Shows when the certificates of members and clients expire. The rules are those of the findings of `etcdctl doctor`.

import { visible } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { cut, date, duration, number, plural } from "../lib/format.js";
import { badge, card, empty, table } from "../lib/widgets.js";

/** @import { Tone } from "../lib/widgets.js" */
/** @typedef {{ name: string, source: string, holders: string[], end: number, tone: Tone, label: string }} Expiry */

const WARNING_SECONDS = 30 * 86_400;
const CRITICAL_SECONDS = 7 * 86_400;
const RENEWAL_DELAY_SECONDS_MAX = 10;
const ROWS_MAX = 10;
const NAME_LENGTH_MAX = 80;
const URGENCY = { bad: 2, warn: 1, good: 0, info: 0 };

/** @param {number} left In seconds. @param {boolean} mayBeCritical @returns {{ tone: Tone, label: string }} */
function judge(left, mayBeCritical) {
  const tone = left < CRITICAL_SECONDS && mayBeCritical ? "bad" : left < WARNING_SECONDS ? "warn" : "good";
  const rounded = duration(Math.abs(left) >= WARNING_SECONDS ? left - (left % 86_400) : left);
  return { tone, label: left < 0 ? `expired ${duration(-left)} ago` : `in ${rounded}` };
}

/** @param {Member} member @param {number} observerNow @returns {Expiry[]} */
function ofMember({ name: holder, observation }, observerNow) {
  const { certificates = [], counters } = observation ?? {};
  const now = counters?.time ?? observerNow;
  return certificates.map(({ source = "", subject = "", not_after, renewal_due }) => {
    const [end, due] = [number(not_after), number(renewal_due)];
    const known = { name: subject, source, holders: [holder], end };
    if (due && now - due < RENEWAL_DELAY_SECONDS_MAX) return { ...known, tone: "good", label: "renews itself" };
    if (due && end - now >= WARNING_SECONDS) return { ...known, tone: "warn", label: "not renewed" };
    // A file of authorities often keeps the old one.
    const isReplaced = end < now && certificates.some((it) => it.source === source && number(it.not_after) > now);
    return { ...known, ...judge(end - now, !isReplaced) };
  });
}

/** Whether a client has evidently renewed `old`. @param {ClientCertificate} next @param {ClientCertificate} old */
const replaces = (next, old) =>
  !old.is_open &&
  next.user === old.user &&
  next.serial !== old.serial &&
  number(next.connected_at) > number(old.connected_at) &&
  number(next.not_before) >= number(old.not_before);

/** @param {Member[]} members @param {number} now @returns {Expiry[]} */
function ofClients(members, now) {
  const all = members.flatMap(({ observation }) => observation?.identities?.clients ?? []);
  const used = all.filter((old) => !all.some((next) => replaces(next, old)));
  return used.map(({ user, serial, not_after, is_open }) => ({
    name: user ? `user ${user}` : "no user",
    source: `serial number ${serial}`,
    holders: ["client"],
    end: number(not_after),
    ...judge(number(not_after) - now, Boolean(is_open)),
  }));
}

/** The most urgent first. Those with the same name and end are one. @param {Member[]} members @param {number} now */
export function expiries(members, now) {
  const all = members.flatMap((member) => ofMember(member, now)).concat(ofClients(members, now));
  all.sort((a, b) => URGENCY[b.tone] - URGENCY[a.tone] || a.end - b.end);

  /** @type {Map<string, Expiry>} */
  const merged = new Map();
  for (const expiry of all) {
    const id = `${expiry.end} ${expiry.name}`;
    const first = merged.get(id) ?? expiry;
    merged.set(id, { ...first, holders: [...new Set([...first.holders, ...expiry.holders])].sort() });
  }
  return [...merged.values()];
}

/** @param {Member[]} members @param {number} now */
export function certificatesCard(members, now) {
  const all = expiries(members, now);
  if (!all.length) return card("Certificates", "", empty("key", "No certificates", "No member reports one."));
  const rows = all
    .slice(0, ROWS_MAX)
    .map(({ name, source, holders, end, tone, label }) => [
      h("span", { title: visible(source) }, visible(cut(name || source, NAME_LENGTH_MAX))),
      badge(tone, label),
      date(1000 * end),
      visible(holders.join(", ")),
    ]);
  return card(
    "Certificates",
    plural(all.length, "certificate"),
    h("div.certificates", table(["Subject", "Expires", "Date", "Used by"], rows)),
    all.length > ROWS_MAX && h("footer.muted", `The ${ROWS_MAX} most urgent are shown.`),
  );
}
