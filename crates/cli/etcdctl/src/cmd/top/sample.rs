//! One sample of `top`, and its tables.

use std::time::SystemTime;

use cmdline::format::Format;
use cmdline::table::{Names, Table, listing};
use inspect::words::{duration, grouped, list};
use proto::quoratepb::{ActivityRequest, ActivityResponse, Delay, Diagnosis, Load, MemberSurvey, SlowRequest};
use quorate_client::Code;
use serde_json::{Value, json};
use syntax::go::size::si;

use crate::print::keys::{base64, name};
use crate::print::survey::{self, latency, rate};
use crate::surveyor::Surveyor;

/// The rows of each table in a printed sample.
const PRINTED_ROWS_MAX: usize = 10;
const ONLY_QUORATE: &str = "Prefixes, clients and slow requests are known only for members that run Quorate.";

/// The state of the cluster at one moment.
pub struct Sample {
    pub members: Vec<MemberSurvey>,
    pub diagnosis: Diagnosis,
    /// The activity, or a sentence on why it is unknown.
    activity: Result<ActivityResponse, String>,
    time: f64,
}

impl Sample {
    pub async fn take(surveyor: &mut Surveyor, depth: u32) -> Sample {
        let diagnosis = surveyor.survey().await;
        let activity = match surveyor.quorate() {
            Some(client) => client.activity(ActivityRequest { depth }).await.map_err(|error| match error.code() {
                Some(Code::Unimplemented) => "Prefixes, clients and slow requests need a newer Quorate.".to_owned(),
                _ if error.has_message("etcdserver: user name is empty") => {
                    "Prefixes, clients and slow requests need --user, and a quorum for its login.".to_owned()
                }
                _ => name(format!("Prefixes, clients and slow requests are unknown: {error}.").as_bytes()),
            }),
            None => Err(ONLY_QUORATE.to_owned()),
        };
        if !diagnosis.leader.is_empty() {
            // The first attempt may have had no quorum. A refusal shows in the activity.
            let _refused = surveyor.log_in().await;
        }
        Sample { members: surveyor.members.clone(), diagnosis, activity, time: inspect::seconds(SystemTime::now()) }
    }

    /// What the tables of the activity omit.
    pub fn note(&self) -> String {
        let activity = match &self.activity {
            Ok(activity) => activity,
            Err(reason) => return reason.clone(),
        };
        let missing =
            (!activity.missing.is_empty()).then(|| format!("Without the requests to {}.", list(&activity.missing)));
        let filtered = activity
            .is_filtered
            .then(|| "Without the role root, you see no clients, and only keys that you may read.".to_owned());
        name(missing.into_iter().chain(filtered).collect::<Vec<_>>().join(" ").as_bytes())
    }

    /// The busiest prefixes, the busiest clients, the delayed clients and the slow requests.
    pub fn activity(&self) -> Option<[Table; 4]> {
        let activity = self.activity.as_ref().ok()?;
        let loads = |title, loads: &[Load]| {
            let row = |it: &Load| {
                vec![rate(it.reads), rate(it.writes), si(it.bytes as u64), latency(it.mean), prefix(&it.name)]
            };
            Table {
                titles: vec!["reads/s", "writes/s", "bytes/s", "mean", title],
                rows: loads.iter().map(row).collect(),
            }
        };
        let slow = |it: &SlowRequest| {
            let texts = [&it.member, &it.method, &it.outcome, &it.client].map(|text| name(text.as_bytes()));
            let ago = format!("{} ago", duration((self.time - it.time).max(1.0)));
            [ago, duration(it.took)].into_iter().chain(texts).chain([name(&it.key)]).collect()
        };
        let titles = vec!["slow request", "took", "member", "method", "outcome", "client", "key"];
        let slow = Table { titles, rows: activity.slow.iter().map(slow).collect() };
        let delay = |it: &Delay| {
            let texts = [&it.member, &it.resource, &it.client].map(|text| name(text.as_bytes()));
            [grouped(it.requests.into()), duration(it.waited)].into_iter().chain(texts).collect()
        };
        let titles = vec!["delayed", "oldest", "member", "waiting for", "client"];
        let delayed = Table { titles, rows: activity.delayed.iter().map(delay).collect() };
        Some([loads("prefix", &activity.prefixes), loads("client", &activity.clients), delayed, slow])
    }

    pub fn text(&self, format: Format) -> String {
        let mut parts =
            vec![survey::headline(&self.diagnosis) + "\n", listing(format, survey::load(&self.members), Names::First)];
        for mut table in self.activity().into_iter().flatten().filter(|table| !table.rows.is_empty()) {
            table.rows.truncate(PRINTED_ROWS_MAX);
            parts.push(listing(format, table, Names::Last));
        }
        parts.extend(Some(self.note()).filter(|note| !note.is_empty()).map(|note| note + "\n"));
        parts.join("\n")
    }

    /// That of `doctor`, with `time` and `activity`.
    pub fn json(&self) -> Value {
        let load = |Load { name: key, reads, writes, bytes, mean }: &Load| json!({ "name": name(key), "reads": reads, "writes": writes, "bytes": bytes, "mean": mean });
        let slow = |SlowRequest { time, took, member, method, key, client, outcome }: &SlowRequest| {
            json!({
                "time": time, "took": took, "member": member, "method": method, "name": name(key), "key": base64(key),
                "client": client, "outcome": outcome,
            })
        };
        let delay = |Delay { client, member, resource, requests, waited }: &Delay| {
            json!({
                "client": client, "member": member, "resource": resource, "requests": requests, "waited": waited,
            })
        };
        let activity = |it: &ActivityResponse| {
            json!({
                "prefixes": it.prefixes.iter().map(load).collect::<Value>(),
                "clients": it.clients.iter().map(load).collect::<Value>(),
                "slow": it.slow.iter().map(slow).collect::<Value>(),
                "delayed": it.delayed.iter().map(delay).collect::<Value>(),
                "is_filtered": it.is_filtered, "missing": it.missing,
            })
        };
        let mut all = survey::json(&self.members, &self.diagnosis);
        all["time"] = self.time.into();
        all["activity"] = self.activity.as_ref().ok().map(activity).into();
        all
    }
}

/// A range of all keys begins at the key 0.
fn prefix(bytes: &[u8]) -> String {
    if bytes == [0] { "(all keys)".to_owned() } else { name(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_requests_have_a_thousands_separator() {
        let delayed = vec![Delay { requests: 12_345, ..Delay::default() }];
        let activity = Ok(ActivityResponse { delayed, ..ActivityResponse::default() });
        let sample = Sample { members: Vec::new(), diagnosis: Diagnosis::default(), activity, time: 0.0 };
        assert!(sample.text(Format::Simple).contains("12,345"));
    }
}
