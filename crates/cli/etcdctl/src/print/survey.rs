//! The members and the findings of a survey, for `doctor` and `top`.

use cmdline::table::Table;
use inspect::words::{duration, grouped, replica_lag, state};
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{Diagnosis, Finding, MemberSurvey, Observation, Rates};
use serde_json::{Value, json};
use syntax::go::size::si;

use super::keys::name;

/// The name, the state, and the cells that `of` returns for a member that has answered.
fn table<const N: usize>(
    members: &[MemberSurvey],
    titles: [&'static str; N],
    of: impl Fn(&MemberSurvey, &Observation) -> [String; N],
) -> Table {
    let row = |member: &MemberSurvey| {
        let mut cells = member.observation.as_ref().map_or_else(|| ["-"; N].map(str::to_owned), |it| of(member, it));
        // The leader knows this also of a replica that has not answered.
        if let Some((lag, column)) = member.replica_lag.zip(titles.iter().position(|title| *title == "lag")) {
            cells[column] = replica_lag(lag);
        }

        let role = match member.state() {
            State::Learner => "",
            _ if member.is_replica => " (replica)",
            _ if member.is_learner => " (learner)",
            _ => "",
        };
        [name(member.name.as_bytes()), state(member) + role].into_iter().chain(cells).collect()
    };
    Table { titles: ["member", "state"].into_iter().chain(titles).collect(), rows: members.iter().map(row).collect() }
}

/// The members for `doctor`.
pub fn overview(members: &[MemberSurvey]) -> Table {
    table(members, ["term", "lag", "size", "version"], |member, it| {
        let term = if it.term == 0 { "-".to_owned() } else { it.term.to_string() };
        [term, grouped(member.lag), si(it.size_bytes), name(format!("{} {}", it.program, it.version).as_bytes())]
    })
}

/// The members for `top`.
pub fn load(members: &[MemberSurvey]) -> Table {
    let titles = ["reads/s", "writes/s", "mean", "p99", "sync p99", "lag", "watchers", "events/s", "size"];
    table(members, titles, |member, it| {
        let [reads, writes, events, mean, p99, sync] = match member.rates {
            None => ["-"; 6].map(str::to_owned),
            Some(rates) => [
                rate(rates.reads),
                rate(rates.writes),
                rate(rates.events),
                latency(rates.request_mean),
                latency(rates.request_p99),
                latency(rates.sync_p99),
            ],
        };
        [reads, writes, mean, p99, sync, grouped(member.lag), grouped(it.watchers), events, si(it.size_bytes)]
    })
}

/// A number per second.
pub fn rate(per_second: f64) -> String {
    if per_second > 0.0 && per_second < 10.0 { format!("{per_second:.1}") } else { grouped(per_second.round() as u64) }
}

/// A duration, or `-` if nothing was measured.
pub fn latency(seconds: f64) -> String {
    if seconds > 0.0 { duration(seconds) } else { "-".to_owned() }
}

/// The summary as a sentence. A member's name keeps its case.
pub fn headline(diagnosis: &Diagnosis) -> String {
    format!("Cluster: {}.", name(diagnosis.summary.as_bytes()))
}

/// A finding as a paragraph.
pub fn finding(finding: &Finding) -> String {
    let Finding { summary, evidence, advice, command, .. } = finding;
    let [summary, evidence, advice, command] = [summary, evidence, advice, command].map(|text| name(text.as_bytes()));
    let severity = finding.severity().as_str_name();
    format!("{severity}: {summary}\n  Evidence: {evidence}\n  {advice}:\n    {command}\n")
}

/// The diagnosis and the members. Durations are in seconds.
pub fn json(members: &[MemberSurvey], diagnosis: &Diagnosis) -> Value {
    let Diagnosis { summary, leader, voters, quorum, available, spare, findings, transfers } = diagnosis;
    let finding = |it: &Finding| {
        json!({
            "code": it.code, "severity": it.severity().as_str_name().to_lowercase(), "summary": it.summary,
            "evidence": it.evidence, "advice": it.advice, "command": it.command,
        })
    };
    let status = |it: &Observation| {
        json!({
            "program": it.program, "version": it.version, "term": it.term, "committed": it.committed,
            "applied": it.applied, "revision": it.revision, "compacted": it.compacted, "keys": it.keys,
            "watchers": it.watchers, "size_bytes": it.size_bytes, "size_in_use_bytes": it.size_in_use_bytes,
            "quota_bytes": it.quota_bytes,
        })
    };
    let rates = |Rates { reads, writes, events, request_mean, request_p99, sync_mean, sync_p99 }| {
        json!({
            "reads": reads, "writes": writes, "events": events, "request_mean": request_mean,
            "request_p99": request_p99, "sync_mean": sync_mean, "sync_p99": sync_p99,
        })
    };
    let member = |it: &MemberSurvey| {
        json!({
            "id": syntax::hex(it.id), "name": it.name, "client_urls": it.client_urls, "is_learner": it.is_learner,
            "state": state(it), "error": it.error, "lag": it.lag, "status": it.observation.as_ref().map(status),
            "rates": it.rates.map(rates), "is_replica": it.is_replica,
            "replica_lag": it.replica_lag.map(|lag| json!({"revisions": lag.revisions, "seconds": lag.seconds})),
        })
    };
    json!({
        "summary": summary, "leader": leader, "voters": voters, "quorum": quorum, "available": available, "spare": spare,
        "members": members.iter().map(member).collect::<Value>(),
        "transfers": transfers,
        "findings": findings.iter().map(finding).collect::<Value>(),
    })
}
