//! `doctor`: finds what is wrong with a cluster. The rules are in the crate `inspect`.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::table::{Names, listing};
use proto::quoratepb::finding::Severity;
use proto::quoratepb::key_comparison::Outcome;
use proto::quoratepb::{Diagnosis, MemberSurvey};

use super::endpoint::USE_ENDPOINTS;
use crate::advice;
use crate::global::Session;
use crate::print::survey;
use crate::surveyor::Surveyor;

/// Each of the four steps may take this share of `--command-timeout`.
const TIMEOUT_SHARE: u32 = 5;
/// The time between the two surveys, which shows lag and rates.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of further surveys while members that have just started compare their keys.
const REPEATS_MAX: usize = 2;

const PRODUCTION: Flag = Flag::switch("production", "Also check ports, authentication, backups and settings");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Asks every member at its client URLs, and checks the quorum, lag, disks, links, leader changes, quota, compaction,
alarms, diverged keys, different histories, clocks, certificates and versions. Each finding has its evidence and the next
command. The members may run etcd or Quorate, and need no quorum. A member counts as unreachable after a fifth of
--command-timeout.

The exit code is 1 if a finding is critical, or no member answers.

--production also reports plain or unauthenticated ports, a missing backup or compaction, unsafe flags, and settings that
differ between members. The exit code is then 1 for a warning too.
",
    ..CommandSpec::new("doctor", "Finds what is wrong with the cluster").flags(&[PRODUCTION]).reading(0, USE_ENDPOINTS)
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let session = Session::without_login(matches, &[]).await?;
    let format = session.style.format;
    format.require_text_or_json()?;
    let progress = Progress::new("asking the members");
    let started = Instant::now();
    let mut surveyor = begin(&session).await?.with_events(inspect::REPEATS_SECONDS);
    tokio::join!(surveyor.survey(), tokio::time::sleep(INTERVAL));
    let mut diagnosis = surveyor.survey().await;
    for _ in 0..REPEATS_MAX {
        let has_time = started.elapsed() + INTERVAL + session.command_timeout / TIMEOUT_SHARE < session.command_timeout;
        if has_time && awaits_comparison(&surveyor.members, &diagnosis) {
            tokio::time::sleep(INTERVAL).await;
            diagnosis = surveyor.survey().await;
        }
    }
    let is_production = PRODUCTION.is_on(matches);
    if is_production {
        let mut found = inspect::production(&surveyor.members, surveyor.is_auth_enabled().await);
        found.iter_mut().for_each(|finding| finding.command = advice::command(&finding.command));
        diagnosis.findings.extend(found);
        diagnosis.findings.sort_by_key(|finding| Reverse(finding.severity));
    }
    drop(progress);

    if format == Format::Json {
        out::line(&survey::json(&surveyor.members, &diagnosis).to_string())?;
    } else {
        let members = listing(format, survey::overview(&surveyor.members), Names::First);
        let findings: Vec<String> = diagnosis.findings.iter().map(survey::finding).collect();
        let findings = if findings.is_empty() { "No findings.\n".to_owned() } else { findings.join("\n") };
        let transfers: String =
            diagnosis.transfers.iter().map(|it| format!("\n{}.", syntax::go::escaped(it))).collect();
        let [head, findings] =
            [survey::headline(&diagnosis) + &transfers, findings].map(|it| out::fitted(&it, std::io::stdout()));
        out::write(format!("{head}\n\n{members}\n{findings}").as_bytes())?;
    }
    let serious = if is_production { Severity::Warning } else { Severity::Critical };
    let is_serious = diagnosis.findings.iter().any(|finding| finding.severity() >= serious);
    if is_serious { Err(Failure::silent(Exit::Error)) } else { Ok(()) }
}

fn awaits_comparison(members: &[MemberSurvey], diagnosis: &Diagnosis) -> bool {
    let mut comparisons = members.iter().flat_map(|member| &member.observation).flat_map(|it| it.comparisons.values());
    comparisons.any(|it| it.outcome() == Outcome::Pending)
        && diagnosis.findings.iter().any(|it| matches!(it.code.as_str(), "not-examined" | "diverged"))
}

/// Logs in if that is possible, and finds the members.
pub async fn begin(session: &Session) -> Result<Surveyor> {
    let mut surveyor = Surveyor::new(session, session.command_timeout / TIMEOUT_SHARE)?.trusting_members();
    surveyor.log_in().await?;
    surveyor.discover().await.inspect_err(|failure| {
        for trouble in &failure.troubles {
            if let Some(advice) = inspect::client_tls_advice(&trouble.reason) {
                out::warning(&format!("TLS fails at {}. {advice}", trouble.endpoint));
            }
        }
    })?;
    for (endpoint, _) in surveyor.endpoints.iter().filter(|(_, id)| surveyor.members.iter().all(|it| it.id != *id)) {
        out::warning(&format!(
            "{endpoint} is not examined, because it is no member of the first endpoint's cluster. If only some \
             members were restored, replace none of them and keep all data: each side may have writes that the other lacks"
        ));
    }
    Ok(surveyor)
}
