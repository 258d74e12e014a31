//! Quiescence after the faults: within a timeout, all members must serve again, agree, and deliver all events.

use crate::endpoints::client;
use crate::findings::Findings;
use crate::history::{ALL, Outcome, Request};
use crate::load::Load;
use crate::membership;
use crate::recorder::Recorder;
use crate::setup::Setup;
use anyhow::Result;
use bytes::Bytes;
use proto::etcdserverpb::{AlarmType, MemberListRequest, PutRequest, RangeRequest};
use quorate_client::{Client, Code};
use std::time::{Duration, Instant};
use tokio::time::MissedTickBehavior;

/// Timeout of each step of the recovery.
pub const TIMEOUT: Duration = Duration::from_secs(90);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Readiness, process exits and lease expiry can only be polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The clients for the final checks, one per member.
pub struct Checkers {
    members: Vec<Client>,
    timeout: Duration,
}

/// The number of the client that reads through a member.
fn reader(number: usize) -> usize {
    number + 1_000
}

impl Checkers {
    /// Creates a client for each member. `timeout` limits each wait.
    pub fn new(count: usize, timeout: Duration) -> Result<Checkers> {
        let members = (0..count).map(|number| client(&[number], count, REQUEST_TIMEOUT)).collect::<Result<Vec<_>>>()?;
        Ok(Checkers { members, timeout })
    }

    /// Waits under load until all members serve. Returns the time taken, or a description of the timeout.
    pub async fn serve(&self, setup: &mut Setup, load: &Load) -> Result<Result<Duration, String>> {
        let began = Instant::now();
        while setup.membership.is_changing() {
            if began.elapsed() > self.timeout {
                return Ok(Err(format!("the membership is still changing {:?} after the last fault", self.timeout)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            setup.supervise()?;
        }
        for (number, member) in self.members.iter().enumerate() {
            let mut last = String::new();
            let condition = async || {
                let findings = read_all(reader(number), member, &load.recorder, false).await;
                findings.all().next().inspect(|message| last.clone_from(message)).is_none()
            };
            if !poll_until(setup, began, self.timeout, condition).await? {
                return Ok(Err(format!(
                    "m{} is not serving {:?} after the last fault: {last}",
                    number + 1,
                    self.timeout
                )));
            }
        }
        Ok(Ok(began.elapsed()))
    }

    /// After the load has stopped, waits for quiescence and runs the final checks.
    pub async fn quiesce(&self, setup: &mut Setup, load: &Load) -> Result<Findings> {
        let (members, mut findings, mut revision) = (&self.members, Findings::default(), 0);
        // Every member must also accept writes.
        for (number, member) in members.iter().enumerate() {
            let (mut last, mut attempt, began) = (String::new(), 0, Instant::now());
            let condition = async || {
                attempt += 1;
                try_write(number, attempt, member, &load.recorder, &mut last).await
            };
            if !poll_until(setup, began, self.timeout, condition).await? {
                findings.inconclusive.push(format!(
                    "m{} accepted no write within {:?} after the load stopped: {last}",
                    number + 1,
                    self.timeout
                ));
            }
        }
        // Without renewals, all leases expire and their keys are deleted.
        let began = Instant::now();
        let leased = RangeRequest {
            key: "l/".into(),
            range_end: quorate_client::range::prefix_end(b"l/"),
            count_only: true,
            ..RangeRequest::default()
        };
        if !poll_until(setup, began, self.timeout, async || {
            members[0].range(leased.clone()).await.is_ok_and(|response| response.count == 0)
        })
        .await?
        {
            findings.inconclusive.push(format!("leased keys still exist {:?} after the last renewal", self.timeout));
        }
        let began = Instant::now();
        if !poll_until(setup, began, self.timeout, async || {
            let Ok(response) = members[0].range(leased.clone()).await else { return false };
            revision = response.header.map_or(0, |header| header.revision);
            load.recorder.behind(revision).is_empty()
        })
        .await?
        {
            let behind = load.recorder.behind(revision);
            findings.inconclusive.push(format!(
                "watches have not reached revision {revision} after {:?} (client, from, up to): {behind:?}",
                self.timeout
            ));
        }
        for (number, member) in members.iter().enumerate() {
            for serializable in [false, true] {
                let mut failures = read_all(reader(number), member, &load.recorder, serializable).await;
                for message in failures.violations.iter_mut().chain(&mut failures.inconclusive) {
                    *message = format!("m{} no longer serves: {message}", number + 1);
                }
                findings.add(failures);
            }
        }
        for (number, member) in members.iter().enumerate() {
            match crate::load::replay_history(number, member.clone(), revision, self.timeout).await {
                Some(record) => drop(load.recorder.add_watch(record)),
                None => findings.inconclusive.push(format!("m{} did not replay its history", number + 1)),
            }
        }
        hashes(members, revision, &mut findings).await;
        alarms(&members[0], &mut findings).await;
        for (number, member) in members.iter().enumerate() {
            match member.member_list(MemberListRequest { linearizable: true }).await {
                Ok(response) => findings.violations.extend(
                    membership::differs(&response.members, members.len())
                        .map(|message| format!("m{}: {message}", number + 1)),
                ),
                Err(error) => record_error(&error, "a list of members", &mut findings),
            }
        }
        Ok(findings)
    }

    /// Compares the members when some do not serve. A member that has diverged rejects its clients, which is a
    /// violation and not a timeout.
    pub async fn compare(&self) -> Findings {
        let (mut findings, mut responses) = (Findings::default(), Vec::new());
        for member in &self.members {
            let Ok(response) = member.hash_kv(0).await else { continue };
            // Hashes are comparable only at the same revisions.
            let applied = (response.header.map_or(0, |header| header.revision), response.compact_revision);
            responses.push((applied, response.hash));
            alarms(member, &mut findings).await;
        }
        responses.sort_unstable();
        if responses.windows(2).any(|two| two[0].0 == two[1].0 && two[0].1 != two[1].1) {
            findings.violations.push(format!("HashKV differs ((revision, compacted), hash): {responses:?}"));
        }
        findings
    }
}

/// Polls `condition` and restarts members that have exited. Returns false on timeout.
async fn poll_until(
    setup: &mut Setup,
    began: Instant,
    timeout: Duration,
    mut condition: impl AsyncFnMut() -> bool,
) -> Result<bool> {
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !condition().await {
        setup.supervise()?;
        if began.elapsed() > timeout {
            return Ok(false);
        }
        ticker.tick().await;
    }
    Ok(true)
}

/// Reads all keys through this member and records the request. The result is empty on success.
async fn read_all(reader: usize, member: &Client, recorder: &Recorder, serializable: bool) -> Findings {
    let request = RangeRequest {
        key: Bytes::from_static(&ALL),
        range_end: Bytes::from_static(&ALL),
        serializable,
        ..RangeRequest::default()
    };
    let begin = recorder.now();
    let outcome = crate::load::send(member, &Request::Range(request.clone())).await;
    let mut findings = Findings::default();
    match &outcome {
        Outcome::Answered(_) => {}
        Outcome::Refused(message) => findings.violations.push(message.clone()),
        Outcome::Unknown(message) => findings.inconclusive.push(message.clone()),
    }
    recorder.record_op(reader, begin, Request::Range(request), outcome);
    findings
}

/// Writes a unique value through this member and records the request.
async fn try_write(number: usize, attempt: u32, member: &Client, recorder: &Recorder, last: &mut String) -> bool {
    let (key, value) = (format!("r/m{}", number + 1), format!("at rest {number}.{attempt}"));
    let request = Request::Put(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() });
    let begin = recorder.now();
    let outcome = crate::load::send(member, &request).await;
    let answered = matches!(outcome, Outcome::Answered(_));
    if let Outcome::Refused(message) | Outcome::Unknown(message) = &outcome {
        last.clone_from(message);
    }
    recorder.record_op(reader(number), begin, request, outcome);
    answered
}

async fn hashes(members: &[Client], revision: i64, findings: &mut Findings) {
    let mut hashes = Vec::new();
    for member in members {
        match member.hash_kv(revision).await {
            Ok(response) => {
                let id = response.header.map_or(0, |header| header.member_id);
                hashes.push((format!("{id:x}"), response.hash, response.compact_revision));
            }
            Err(error) => record_error(&error, &format!("HashKV at revision {revision}"), findings),
        }
    }
    if hashes.windows(2).any(|two| two[0].1 != two[1].1 || two[0].2 != two[1].2) {
        findings
            .violations
            .push(format!("HashKV at revision {revision} differs (member, hash, compacted): {hashes:?}"));
    }
}

async fn alarms(member: &Client, findings: &mut Findings) {
    match member.alarm_list().await {
        Ok(response) => {
            let corrupt = response.alarms.iter().filter(|alarm| alarm.alarm() == AlarmType::Corrupt);
            findings.violations.extend(corrupt.map(|alarm| format!("alarm CORRUPT of member {:x}", alarm.member_id)));
        }
        Err(error) => record_error(&error, "a list of alarms", findings),
    }
}

/// Adds an error to `findings`. Timeouts and unavailability are inconclusive. Other errors are violations.
pub fn record_error(error: &quorate_client::Error, what: &str, findings: &mut Findings) {
    let slow = matches!(error.code(), Some(Code::DeadlineExceeded | Code::Unavailable));
    let list = if slow { &mut findings.inconclusive } else { &mut findings.violations };
    list.push(format!("{what} failed: {error}"));
}
