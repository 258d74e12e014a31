//! Findings about the disks, links, clocks, certificates and programs of the members.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity::{Critical, Note, Warning};
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{Certificate, Finding, MemberSurvey, Observation};

use super::cluster::{Cluster, Period, STATUS, finding};
use crate::histogram::{quantile, since};
use crate::rates::readings;
use crate::words::{count, duration, list};
use syntax::{shell_operand, shell_path};

/// A disk is slow if it meets one of these: the minimum number of syncs, a share of them, and the seconds that they
/// exceed. The seconds are bounds of buckets.
const SLOW_SYNCS: [(f64, f64, f64); 3] = [(3.0, 0.5, 0.128), (20.0, 0.1, 0.064), (100.0, 0.01, 0.512)];
/// A link is slow if its median round trip exceeds the bucket of the default heartbeat interval.
const ROUND_TRIP_SECONDS_MAX: f64 = 0.1024;
/// Members log a warning at this difference too.
const CLOCK_SECONDS_MAX: f64 = 1.0;
/// The remaining validity at which a warning about a certificate begins.
pub const CERTIFICATE_WARNING_SECONDS: f64 = 30.0 * 86_400.0;
/// The same for a critical finding.
pub(super) const CERTIFICATE_CRITICAL_SECONDS: f64 = 7.0 * 86_400.0;
/// A member's own renewal may be this late.
const RENEWAL_DELAY_SECONDS_MAX: f64 = 10.0;

pub(super) fn disks(cluster: &Cluster<'_>) -> Vec<Finding> {
    let evidence = |period: Period<'_>| {
        let syncs = since(period.now.syncs.as_ref(), period.earlier.and_then(|earlier| earlier.syncs.as_ref()));
        let is_met =
            |&(least, share, bound): &(f64, f64, f64)| syncs.count >= least && quantile(&syncs, 1.0 - share) > bound;
        let (_, share, _) = SLOW_SYNCS.into_iter().find(is_met)?;
        let (all, took) = (count(syncs.count as u64, "sync"), duration(quantile(&syncs, 1.0 - share)));
        Some(format!("{:.0} % of {all} of its log {} took {took} or longer", 100.0 * share, period.text()))
    };
    let of = |(member, period): (&MemberSurvey, Period<'_>)| {
        // The counters of etcd cover its whole run, which hides a disk that has become slow.
        let latest = readings(member, cluster.previous).map(|[now, before]| Period { now, earlier: Some(before) });
        let evidence = evidence(period).or_else(|| evidence(latest?))?;
        let advice = "Find what else uses that disk, or put the log on a faster one with --wal-dir. On its machine";
        let summary = format!("the disk of {} is slow", member.name);
        Some(finding("slow-disk", Warning, summary, evidence, (advice, "iostat -x 1")))
    };
    cluster.periods().filter_map(of).collect()
}

pub(super) fn round_trips(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut slow = BTreeMap::new();
    // A replica is meant to be far away, and no quorum waits for it.
    for (from, period) in cluster.periods().filter(|(member, _)| !member.is_replica) {
        for to in cluster.members.iter().filter(|member| !member.is_replica && member.state() != State::Unreachable) {
            let earlier = period.earlier.and_then(|earlier| earlier.round_trips.get(&to.id));
            let trips = since(period.now.round_trips.get(&to.id), earlier);
            let median = quantile(&trips, 0.5);
            // The first probe includes the handshakes.
            if trips.count >= 2.0 && median > ROUND_TRIP_SECONDS_MAX {
                let (a, b, took) = (&from.name, &to.name, duration(median));
                let summary = format!("the link between {a} and {b} is slow");
                let evidence = format!("the median round trip from {a} {} was {took}", period.text());
                let advice = "Check the network and the load of both machines. For distant members, raise \
                              --heartbeat-interval and --election-timeout";
                let url = to.peer_urls.first().and_then(|url| syntax::url::Url::parse(url).ok());
                let command =
                    format!("ping {}", url.map_or("HOST".to_owned(), |url| shell_operand(url.host().as_bytes())));
                let pair = (from.id.min(to.id), from.id.max(to.id));
                slow.entry(pair).or_insert(finding("slow-link", Warning, summary, evidence, (advice, &command)));
            }
        }
    }
    slow.into_values().collect()
}

pub(super) fn clocks(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut clocks: Vec<_> = cluster.observed().filter(|(_, observation)| observation.clock_error > 0.0).collect();
    clocks.sort_by(|(_, a), (_, b)| a.clock_offset.total_cmp(&b.clock_offset));
    // Of two clocks in the middle, the one nearer to the observer's is the reference.
    let middle = clocks.get(clocks.len().saturating_sub(1) / 2..=clocks.len() / 2).unwrap_or_default();
    let nearest = middle.iter().min_by(|(_, a), (_, b)| a.clock_offset.abs().total_cmp(&b.clock_offset.abs()));
    let Some((reference, of_reference)) = nearest else { return Vec::new() };
    let of = |(member, it): &(&MemberSurvey, &Observation)| {
        let ahead = it.clock_offset - of_reference.clock_offset;
        (ahead.abs() - it.clock_error - of_reference.clock_error > CLOCK_SECONDS_MAX).then(|| {
            let side = if ahead > 0.0 { "ahead of" } else { "behind" };
            let evidence = format!("it is {} {side} that of {}", duration(ahead.abs()), reference.name);
            let next = ("Tokens and certificates depend on the time. Check NTP on its machine", "timedatectl");
            finding("clock", Warning, format!("the clock of {} differs", member.name), evidence, next)
        })
    };
    clocks.iter().filter_map(of).collect()
}

pub(super) fn certificates(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |member: &MemberSurvey, observation: &Observation, certificate: &Certificate| {
        let now = observation.counters.as_ref()?.time;
        let left = certificate.not_after as f64 - now;
        let is_successor = |it: &Certificate| it.source == certificate.source && it.not_after as f64 > now;
        let (is_issued, overdue) = (certificate.renewal_due > 0, now - certificate.renewal_due as f64);
        let (severity, verb, when) = match left {
            _ if is_issued && overdue < RENEWAL_DELAY_SECONDS_MAX => return None,
            // A file of CAs often keeps the old one.
            ..0.0 if observation.certificates.iter().any(is_successor) => {
                (Warning, "has expired", format!("expired {} ago; others in that file are valid", duration(-left)))
            }
            ..0.0 => (Critical, "has expired", format!("expired {} ago", duration(-left))),
            ..CERTIFICATE_CRITICAL_SECONDS => (Critical, "expires soon", format!("expires in {}", duration(left))),
            ..CERTIFICATE_WARNING_SECONDS => (Warning, "expires soon", format!("expires in {}", duration(left))),
            _ if is_issued => (Warning, "is not renewed", format!("was due for renewal {} ago", duration(overdue))),
            _ => return None,
        };
        let evidence = format!("\"{}\" in {} {when}", certificate.subject, certificate.source);
        let file = if certificate.source.contains("://") {
            "FILE".to_owned()
        } else {
            shell_path(certificate.source.as_ref())
        };
        let command = format!("openssl x509 -noout -subject -enddate -in {file}");
        let is_generated = observation.identities.as_ref().is_some_and(|it| !it.host.is_empty() || it.has_shared_keys);
        let advice = match is_issued {
            false if is_generated => {
                "Run `etcdutl cluster renew`, or `rotate` for an authority, and then `apply`. This finding then \
                 ends within a minute. Check the new date"
            }
            true => "The member's log says why it cannot renew it. Remove that cause, and check the new date",
            false => "Replace it on its machine. This finding then ends within a minute. Check the new date",
        };
        let summary = format!("a certificate of {} {verb}", member.name);
        Some(finding("certificate", severity, summary, evidence, (advice, &command)))
    };
    let all = cluster.observed().flat_map(|(member, it)| it.certificates.iter().map(move |one| (member, it, one)));
    all.filter_map(|(member, observation, certificate)| of(member, observation, certificate)).collect()
}

pub(super) fn versions(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut programs: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (member, observation) in cluster.observed() {
        programs.entry(format!("{} {}", observation.program, observation.version)).or_default().push(&member.name);
    }
    if programs.len() < 2 {
        return Vec::new();
    }
    let groups: Vec<String> = programs.iter().map(|(program, names)| format!("{program} on {}", list(names))).collect();
    let runs = |program| cluster.observed().any(|(_, observation)| observation.program == program);
    let command = if runs(crate::ETCD) && runs(crate::QUORATE) { "etcdctl migration status" } else { STATUS };
    let next = ("Finish the upgrade or the migration, one member at a time", command);
    vec![finding("mixed-versions", Warning, "the members run different versions".to_owned(), groups.join("; "), next)]
}

pub(super) fn not_examined(cluster: &Cluster<'_>) -> Vec<Finding> {
    let is_unasked =
        |it: &&MemberSurvey| it.observation.is_none() && it.error.is_empty() && it.state() != State::Unreachable;
    let unasked: Vec<&str> = cluster.members.iter().filter(is_unasked).map(|member| &*member.name).collect();
    let mut found = Vec::new();
    if !cluster.has_list {
        let summary = "the member list is unknown, and so are names, learners and spare failures".to_owned();
        let evidence =
            "only the metrics of the given endpoints could be read, which show neither diverged keys nor which \
                        peers have another history"
                .to_owned();
        let advice =
            "If authentication is on, give a user; etcd needs a quorum for the login. Otherwise name all members";
        found.push(finding("not-examined", Note, summary, evidence, (advice, "ETCDCTL_USER=NAME etcdctl doctor")));
    } else if !unasked.is_empty() {
        let evidence = "the links show that they run, but they do not tell their state on the peer port".to_owned();
        let next = ("Ask them at their client URLs", "etcdctl doctor");
        found.push(finding("not-examined", Note, format!("not examined: {}", list(&unasked)), evidence, next));
    }
    for (member, it) in cluster.observed().filter(|(_, observation)| !observation.metrics_error.is_empty()) {
        let summary = format!("not examined: the disk, links, clock and certificates of {}", member.name);
        let advice = "These checks need /metrics at its client URL. --listen-client-http-urls moves it to another \
                      port. Repeat them when it is served there";
        found.push(finding("not-examined", Note, summary, it.metrics_error.clone(), (advice, "etcdctl doctor")));
    }
    found
}
