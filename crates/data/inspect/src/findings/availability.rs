//! Findings about the quorum and the replication.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity::{self, Critical, Note, Warning};
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{Diagnosis, Finding, MemberSurvey, Observation};

use super::cluster::{
    Cluster, KEEP_DATA, STATUS, finding, is_new, rejection, rejection_at, replacement, tls_error, tls_error_at,
};
use super::identities::lost_host_advice;
use super::kinds::{ADD_MEMBER, Kind, READ_LOG};
use super::successors::is_successor;
use crate::rates::readings;
use crate::words::{count, duration, grouped, list, replica_lag};
use syntax::shell_word;
use tls::CertificateProblem;

/// A member lags if it has not applied an entry that was committed this long ago.
const LAG_SECONDS_MIN: f64 = 0.5;
/// Leader changes are frequent from this number on, unless they are spread over more than an hour.
const LEADER_CHANGES_MIN: f64 = 4.0;

const CHECK_TLS: (&str, &str) = (
    "Correct --peer-cert-file, --peer-trusted-ca-file or the scheme of the peer URLs, and restart that member. The logs \
     of both sides have the error",
    READ_LOG,
);
const CHECK_DISK: (&str, &str) = ("Check the free space and the latency of its disks, on its machine", "iostat -x 1");
const CHECK_NETWORK: (&str, &str) =
    ("Check its links to the other members for delay, packet loss and a wrong MTU. On its machine", "ip -s link");

pub(super) fn leader(cluster: &Cluster<'_>) -> Vec<Finding> {
    let Diagnosis { available, voters, quorum, .. } = cluster.diagnosis;
    let evidence =
        format!("{available} of {} can be reached, and {quorum} must agree", count((*voters).into(), "voter"));
    if cluster.has_leader {
        Vec::new()
    } else if available < quorum {
        let advice = format!(
            "If the others run, the network is split: ask one of them. If their data is lost, {}. Otherwise start them",
            cluster.kind().recovery()
        );
        let (advice, command) = cluster.kind().start(&advice, ", on their machines");
        let summary = "there is no quorum, so writes and linearizable reads fail".to_owned();
        vec![finding("no-quorum", Critical, summary, evidence, (&advice, &command))]
    } else if let Some((member, _)) =
        cluster.observed().find(|(_, it)| !it.waiting.is_empty() || !it.awaited_voters.is_empty())
    {
        let summary = format!("there is no leader, because {} waits for other members", member.name);
        let (advice, command) = cluster.kind().start("Start them", ", on their machines");
        vec![finding("no-leader", Critical, summary, evidence, (&advice, &command))]
    } else {
        let advice = "An election takes a few seconds. If this lasts, read the log of a member";
        let summary = "there is no leader, so writes and linearizable reads fail".to_owned();
        vec![finding("no-leader", Critical, summary, evidence, (advice, READ_LOG))]
    }
}

/// The members in doubt that need voters which are down.
pub(super) fn waits(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, it): (&MemberSurvey, &Observation)| {
        let voters = list(&it.awaited_voters);
        let summary = format!("{} does not vote until it hears from {voters}", member.name);
        let evidence = format!("its write-ahead log may have lost its end, so only {voters} may have the last writes");
        let advice = format!(
            "Wipe no member. Start {voters} with the existing data. Only if that is impossible, accept that the last \
             writes may be lost, on the host or in the pod of {}",
            member.name
        );
        let command = format!("etcdutl accept-loss --data-dir {}", shell_word(&it.data_dir));
        finding("waiting", Warning, summary, evidence, (&advice, &command))
    };
    cluster.observed().filter(|(_, it)| !it.awaited_voters.is_empty()).map(of).collect()
}

/// The loss of a voter is serious if the cluster cannot lose another.
fn severity_of_loss(cluster: &Cluster<'_>, member: &MemberSurvey) -> Severity {
    if cluster.diagnosis.spare == 0 && !member.is_learner && (cluster.has_list || !cluster.has_leader) {
        Critical
    } else {
        Warning
    }
}

fn with_evidence(mut finding: Finding, more: Option<String>) -> Finding {
    finding.evidence.extend(more.map(|more| format!("; {more}")));
    finding
}

/// What a replica lacks, if anything.
fn backlog(member: &MemberSurvey) -> Option<String> {
    member.replica_lag.filter(|lag| lag.revisions > Some(0)).map(|lag| format!("its lag is {}", replica_lag(lag)))
}

/// `etcdctl` sends the user's credentials, so it is advised only for a URL with TLS.
fn health_check(member: &MemberSurvey) -> (&'static str, String) {
    const TRY: &str = "It hangs, or a firewall or a certificate blocks the request. Try it from its own machine";
    let url = |scheme| member.client_urls.iter().find(|url| url.starts_with(scheme)).map(|url| shell_word(url));
    match (url("https:").or_else(|| url("unixs:")), url("http:")) {
        (Some(url), _) => (TRY, format!("ETCDCTL_ENDPOINTS={url} etcdctl endpoint health")),
        (None, Some(url)) => (TRY, format!("curl {url}/health")),
        (None, None) => ("It hangs, or cannot be reached from here. Read its log, on its machine", READ_LOG.to_owned()),
    }
}

/// The advice and the command for a member that has never joined.
fn first_start(cluster: &Cluster<'_>, new: &MemberSurvey) -> (String, String) {
    let check = rejection(cluster.members, new).map_or("", |_| {
        "If it was started and has exited, first correct its certificate (--peer-cert-file), --peer-trusted-ca-file or \
         the scheme of the peer URLs. "
    });
    let kind = cluster.kind();
    if is_successor(cluster, new.id) {
        let advice = format!(
            "{check}It replaces a member that has lost its data, and is promoted automatically. If that member will not \
             return, run `etcdctl member remove {:x}`. Otherwise start it with its old settings",
            new.id
        );
        kind.start(&advice, ", on its machine")
    } else if kind != Kind::ByHand && new.is_learner {
        kind.start("Unless it was added by mistake, start it", "")
    } else if new.is_learner && !new.is_replica && cluster.diagnosis.voters.is_multiple_of(2) {
        // `membership` advises the promotion of this learner.
        let pairs = cluster.members.iter().flat_map(|member| {
            let name = if member.id == new.id { "NAME" } else { &member.name };
            member.peer_urls.iter().map(move |url| format!("{name}={url}"))
        });
        let advice = format!(
            "{check}Unless it was added by mistake, give it an empty data directory and the settings ETCD_NAME=NAME \
             ETCD_INITIAL_CLUSTER={} ETCD_INITIAL_ADVERTISE_PEER_URLS={} ETCD_INITIAL_CLUSTER_STATE=existing (NAME is \
             any unused name). Start it",
            shell_word(&pairs.collect::<Vec<_>>().join(",")),
            shell_word(&new.peer_urls.join(","))
        );
        kind.start(&advice, ", on its machine")
    } else if new.name != syntax::hex(new.id) && cluster.observed().any(|(_, it)| it.is_unconfirmed) {
        // Only an initial member has a name before it has run. Its removal would confirm this history.
        let keep = "Start it with the data that it has: if these members have run before, that may be the last copy";
        kind.start(&format!("{check}{keep}"), ". On its machine")
    } else if cluster.has_leader && check.is_empty() {
        // A removal needs a quorum.
        ("Start it, or remove it".to_owned(), format!("etcdctl member remove {:x}", new.id))
    } else {
        kind.start(&format!("{check}Start it"), ", on its machine")
    }
}

/// The remedy if a client URL of the member has failed with a TLS error.
fn client_tls(member: &MemberSurvey) -> Option<&'static str> {
    let is_client_url = member.client_urls.iter().any(|url| member.error.contains(url));
    client_tls_advice(&member.error).filter(|_| is_client_url)
}

/// The remedy if this error at a client port concerns a certificate.
pub fn client_tls_advice(error: &str) -> Option<&'static str> {
    Some(match CertificateProblem::of_message(error)? {
        CertificateProblem::RemoteUnverified => {
            "Correct the member's --cert-file and --key-file and restart it, or correct your --cacert"
        }
        CertificateProblem::LocalExpired => {
            "By the member's clock, your certificate or one of its authorities has expired or is not valid yet"
        }
        CertificateProblem::LocalRevoked => "Your certificate is revoked, so you need another one",
        CertificateProblem::LocalRejected => {
            "Correct your --cert and --key, or correct the member's --trusted-ca-file and restart it"
        }
    })
}

/// The advice for a member that has stopped while the others have a quorum.
fn absence(cluster: &Cluster<'_>, member: &MemberSurvey) -> String {
    let name = &member.name;
    let remedy = match cluster.kind() {
        Kind::ByHand => {
            // A resumed replacement cannot look up the name of the removed member.
            let keep_name = if shell_word(name) == *name { format!(" --name={name}") } else { String::new() };
            format!("If its data is lost, run `{}{keep_name}`. {KEEP_DATA}. ", replacement(member))
        }
        Kind::Generated => format!(
            "`etcdutl cluster apply` starts it, also if its data is lost. {}",
            lost_host_advice(cluster.members)
        ),
        Kind::Playground(playground) => {
            let restart = format!("`kill -USR1 {}` restarts it, also if its data is lost", playground.pid);
            return format!("It has stopped or hangs. {restart}. First read its log");
        }
        Kind::Chart(_) => {
            let advice = "It has stopped, hangs, or is cut off. Its pod returns by itself, also with an empty volume. \
            If it does not, `kubectl describe pod` shows why it cannot start. Or read its log";
            return advice.to_owned();
        }
    };
    format!("It has stopped, hangs, or is cut off. {remedy}First read its log, on its machine")
}

pub(super) fn held_stops(cluster: &Cluster<'_>) -> Vec<Finding> {
    let advice = match Kind::of(cluster.members) {
        Kind::Chart(_) => {
            "It stops as soon as that is mended. If a pod that is down needs the new values, delete that pod. To see \
             which member it waits for now"
        }
        _ => "It stops as soon as that is mended. To see which member it waits for now",
    };
    let held = cluster.observed().filter_map(|(member, it)| Some((member, &it.safe_stop.as_ref()?.obstacle)));
    held.filter(|(_, obstacle)| !obstacle.is_empty())
        .map(|(member, obstacle)| {
            let summary = format!("{} was asked to stop, but is still needed", member.name);
            finding("stop-waits", Warning, summary, obstacle.clone(), (advice, READ_LOG))
        })
        .collect()
}

pub(super) fn silent_members(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |member: &MemberSurvey| {
        let (name, error, severity) = (&member.name, &member.error, severity_of_loss(cluster, member));
        let mut found = match (member.state(), tls_error(cluster.members, member)) {
            _ if member.is_waiting => {
                let next = ("Do what it asks for. Its log has the same reason, on its machine", READ_LOG);
                finding("waiting", severity, format!("{name} waits, and does not serve yet"), error.clone(), next)
            }
            (_, Some(tls)) if is_new(member) => {
                let name = super::new_member(member, &cluster.given.hosts);
                finding("tls", severity, format!("{name} cannot join because of a TLS error"), tls, CHECK_TLS)
            }
            (State::Unreachable, _) if is_new(member) => {
                let evidence = format!("it was added with {}, and has never joined", member.peer_urls.join(","));
                let (advice, command) = first_start(cluster, member);
                finding(
                    "not-started",
                    severity,
                    format!("{} has not started", super::new_member(member, &cluster.given.hosts)),
                    evidence,
                    (&advice, &command),
                )
            }
            (State::Unreachable, Some(tls)) => {
                finding("unreachable", severity, format!("{name} is unreachable"), tls, CHECK_TLS)
            }
            (State::Unreachable, None) => {
                let evidence = if error.is_empty() { "no member is connected to it" } else { error }.to_owned();
                let replace = absence(cluster, member);
                // A replacement needs a quorum, and the URLs from the member list.
                let without_quorum =
                    "It has stopped, hangs, is cut off, or is still starting. Read its log, on its machine";
                let advice = if cluster.has_leader && cluster.has_list { &replace } else { without_quorum };
                finding("unreachable", severity, format!("{name} is unreachable"), evidence, (advice, READ_LOG))
            }
            (State::NoLeader, tls) if cluster.has_leader => {
                let evidence = "it answers, but does not follow the leader of the others".to_owned();
                let advice = "Check the network between its peer URL and the others. Its log names the failing links";
                let (evidence, next) = tls.map_or((evidence, (advice, READ_LOG)), |tls| (tls, CHECK_TLS));
                finding("cut-off", severity, format!("{name} is cut off from the leader"), evidence, next)
            }
            _ if !error.is_empty() => {
                let summary = format!("{name} does not answer, although other members are connected to it");
                let (advice, command) = health_check(member);
                let advice = client_tls(member).map_or(advice, |_| "Then check it");
                finding("no-answer", Warning, summary, error.clone(), (advice, &command))
            }
            _ => return None,
        };
        if let Some(first) = client_tls(member) {
            found.advice = format!("{first}. {}", found.advice);
        }
        Some(with_evidence(with_evidence(found, rejection(cluster.members, member)), backlog(member)))
    };
    cluster.members.iter().filter(|member| !cluster.histories.has(member)).filter_map(of).collect()
}

pub(super) fn links(cluster: &Cluster<'_>) -> Vec<Finding> {
    let is_explained = |member: &MemberSurvey| cluster.has_leader && member.state() == State::NoLeader;
    let members: Vec<_> = cluster.observed().filter(|(member, _)| !is_explained(member)).collect();
    let mut found = Vec::new();
    for (at, (a, of_a)) in members.iter().enumerate() {
        for (b, of_b) in &members[at + 1..] {
            let sides = [(a, of_a.links.get(&b.id)), (b, of_b.links.get(&a.id))];
            let down: Vec<&str> =
                sides.iter().filter(|(_, link)| *link == Some(&false)).map(|(it, _)| &*it.name).collect();
            if !down.is_empty() {
                let summary = format!("the link between {} and {} is down", a.name, b.name);
                let evidence = format!("both answer, but the link is inactive at {}", list(&down));
                let next = ("Check the firewall and the peer certificates. The logs of both have the error", READ_LOG);
                let tls = tls_error_at(a, b.id).or_else(|| tls_error_at(b, a.id));
                let (evidence, next) = tls.map_or((evidence, next), |tls| (tls, CHECK_TLS));
                let rejection = rejection_at(a, b).or_else(|| rejection_at(b, a));
                found.push(with_evidence(finding("link-down", Warning, summary, evidence, next), rejection));
            }
        }
    }
    found
}

/// An even number of voters and a learner both remain after an interrupted change of the membership.
pub(super) fn membership(cluster: &Cluster<'_>) -> Vec<Finding> {
    const RESUME: &str = "If a replacement was interrupted, repeat its command.";
    let Diagnosis { available, voters, quorum, .. } = *cluster.diagnosis;
    if !cluster.has_leader && available < quorum {
        // The membership cannot change without a quorum.
        return Vec::new();
    }
    let learners = cluster.members.iter().filter(|member| member.is_learner && !member.is_replica);
    let mut leaders = cluster.observed().filter(|(_, it)| it.is_leader).flat_map(|(_, it)| &it.setup);
    let are_promoted = leaders.any(|setup| setup.shared.get("auto-promote-learners").is_some_and(|it| it == "true"));
    let promotion = |learner: &MemberSurvey| format!("etcdctl member promote {:x}", learner.id);
    if voters % 2 == 1 || !cluster.has_list {
        let of = |it: &MemberSurvey| {
            let advice = format!("{RESUME} Otherwise promote it, unless it is meant to stay a learner");
            let evidence = "it follows the leader, but does not vote".to_owned();
            finding("learner", Note, format!("{} is a learner", it.name), evidence, (&advice, &promotion(it)))
        };
        return learners.filter(|it| it.state() == State::Learner && !are_promoted).map(of).collect();
    }
    let failures = count(voters.saturating_sub(quorum).into(), "failure");
    let evidence = format!("{voters} voters survive {failures}, and so do {}", voters.saturating_sub(1));
    let (advice, command) = match learners.min_by_key(|it| it.state() != State::Learner) {
        Some(it) if are_promoted || is_successor(cluster, it.id) => (
            format!("The leader promotes {} when it has started and caught up. Follow that", it.name),
            STATUS.to_owned(),
        ),
        Some(it) => {
            let started = if is_new(it) { "started and " } else { "" };
            let when = format!("when it has {started}caught up, unless it is meant to stay a learner");
            (format!("{RESUME} Otherwise promote {} {when}", it.name), promotion(it))
        }
        None if cluster.kind() != Kind::ByHand => (
            "If you are replacing a member, go on with that. Otherwise remove one, or add one".to_owned(),
            ADD_MEMBER.to_owned(),
        ),
        None => (format!("{RESUME} Otherwise remove a member, or add one while all voters run"), ADD_MEMBER.to_owned()),
    };
    vec![finding("even-size", Warning, "the number of voters is even".to_owned(), evidence, (&advice, &command))]
}

/// Whether a member has applied nothing since the previous survey, although it was behind then.
pub(crate) fn is_stuck(member: &MemberSurvey, previous: &[MemberSurvey]) -> bool {
    let applied = |member: &MemberSurvey| member.observation.as_ref().map(|it| it.applied);
    readings(member, previous).is_some_and(|[now, before]| now.time - before.time >= LAG_SECONDS_MIN)
        && previous.iter().any(|before| before.id == member.id && applied(before) == applied(member))
        && previous.iter().any(|other| applied(other) > applied(member))
}

pub(super) fn lag(cluster: &Cluster<'_>) -> Vec<Finding> {
    let committed =
        cluster.previous.iter().filter_map(|it| Some(it.observation.as_ref()?.committed)).max().unwrap_or(0);
    let elapsed = |member| readings(member, cluster.previous).map(|[now, before]| now.time - before.time);
    let seconds = cluster.members.iter().filter_map(elapsed).reduce(f64::min).filter(|it| *it >= LAG_SECONDS_MIN);
    let Some(seconds) = seconds else { return Vec::new() };
    let behind = cluster.observed().filter(|(member, it)| member.state() != State::NoLeader && it.applied < committed);
    let of = |(member, _): (&MemberSurvey, _)| {
        let evidence = format!(
            "it has not applied {} of the committed entries, and is at least {} behind",
            grouped(member.lag),
            duration(seconds)
        );
        let advice = if is_stuck(member, cluster.previous) {
            &format!(
                "It makes no progress, so it does not count as available. If its disk was rolled back, replace it. \
                 {KEEP_DATA}. Its serializable reads and watches are out of date. See whether it catches up"
            )
        } else {
            "Its serializable reads and watches are out of date. See whether it catches up"
        };
        let summary = format!("{} lags behind", member.name);
        with_evidence(finding("lag", Warning, summary, evidence, (advice, "etcdctl top")), backlog(member))
    };
    behind.map(of).collect()
}

pub(super) fn stalled_writes(cluster: &Cluster<'_>) -> Vec<Finding> {
    let applied =
        |members: &[MemberSurvey]| members.iter().filter_map(|it| Some(it.observation.as_ref()?.applied)).max();
    if !cluster.has_leader || applied(cluster.members) > applied(cluster.previous) {
        return Vec::new();
    }
    let waiting = cluster.observed().filter(|(member, it)| it.pending > 0 && member.state() != State::NoLeader);
    let of = |(member, it): (&MemberSurvey, &Observation)| {
        let before = cluster.previous.iter().find(|other| other.id == member.id)?.observation.as_ref()?;
        let seconds = readings(member, cluster.previous).map(|[now, before]| now.time - before.time)?;
        (before.pending > 0 && seconds >= LAG_SECONDS_MIN).then(|| {
            let (writes, time) = (count(it.pending, "waiting write"), duration(seconds));
            let evidence = format!("{} has {writes}, and no entry was applied for {time}", member.name);
            let next = ("A disk may have stopped responding. On the machine of each member", "iostat -x 1");
            finding("stalled", Critical, "writes do not complete".to_owned(), evidence, next)
        })
    };
    waiting.filter_map(of).take(1).collect()
}

pub(super) fn leader_changes(cluster: &Cluster<'_>) -> Vec<Finding> {
    let frequent = cluster.periods().filter_map(|(member, period)| {
        // A member counts its first leader too.
        let changes = period.now.leader_changes - period.earlier.map_or(0.0, |it| it.leader_changes).max(1.0);
        (changes >= LEADER_CHANGES_MIN * (period.seconds() / 3600.0).max(1.0)).then_some((
            changes as u64,
            member,
            period,
        ))
    });
    let Some((changes, member, period)) = frequent.max_by_key(|(changes, ..)| *changes) else { return Vec::new() };
    let evidence = format!("{} has seen {} {}", member.name, count(changes, "change"), period.text());
    let advice = "Unless members were restarted, look for slow disks, slow links and busy processors, or raise \
                  --election-timeout";
    let has_records = cluster.observed().any(|(_, it)| it.record.is_some());
    let command = if has_records { "etcdctl events --since 1h" } else { STATUS };
    vec![finding("leader-changes", Warning, "the leader changes often".to_owned(), evidence, (advice, command))]
}

pub(super) fn stalled_members(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, it): (&MemberSurvey, &Observation)| {
        let (evidence, next) = match it.stall.as_str() {
            "" => return None,
            "log" => ("writes to its write-ahead log do not complete", CHECK_DISK),
            "store" => ("its store applies no entries, or is installing a snapshot", CHECK_DISK),
            _ => ("it exchanges no entries with the leader, or is receiving a snapshot", CHECK_NETWORK),
        };
        let summary = format!("{} is stalled, and cannot serve clients", member.name);
        Some(finding("member-stalled", severity_of_loss(cluster, member), summary, evidence.to_owned(), next))
    };
    cluster.observed().filter_map(of).collect()
}

/// The recent transfers of leadership: the member, the reason, and a sentence with their number.
pub(crate) fn transfers<'a>(cluster: &'a Cluster<'_>) -> Vec<(&'a MemberSurvey, &'a str, String)> {
    let mut found = Vec::new();
    for (member, period) in cluster.periods() {
        for (reason, total) in period.now.transfers.iter().collect::<BTreeMap<_, _>>() {
            let times = (total - period.earlier.and_then(|it| it.transfers.get(reason)).unwrap_or(&0.0)) as u64;
            let (name, transfers, period) = (&member.name, count(times, "leadership transfer"), period.text());
            let sentence = format!("{name} started {transfers} with the reason {reason} {period}");
            found.extend((times > 0).then_some((member, reason.as_str(), sentence)));
        }
    }
    found
}

pub(super) fn failed_leaders(cluster: &Cluster<'_>) -> Vec<Finding> {
    let check_port =
        ("Check that the members can open new connections to its peer port. Their logs have the errors", READ_LOG);
    let of = |(member, reason, evidence): (&MemberSurvey, &str, String)| {
        let (cause, next) = match reason {
            "slow-log" => ("its write-ahead log was slow, full or hung", CHECK_DISK),
            "slow-store" => ("its store was slow, full or hung", CHECK_DISK),
            "no-commits" => ("its heartbeats arrived, but its entries did not", CHECK_NETWORK),
            "slow-network" => ("the followers reached each other better than the leader", CHECK_NETWORK),
            "no-renewals" => ("a follower could not forward lease renewals to it", check_port),
            _ => return None,
        };
        let summary = format!("{} handed over the leadership: {cause}", member.name);
        Some(finding("leader-transfer", Warning, summary, evidence, next))
    };
    transfers(cluster).into_iter().filter_map(of).collect()
}
