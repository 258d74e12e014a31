//! The findings of `doctor --production`: a cluster that works, but is not set up to be relied on.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity::{self, Critical, Note, Warning};
use proto::quoratepb::setup::{Kind, Port};
use proto::quoratepb::{Backups, Finding, MemberSurvey, Observation, Setup};
use syntax::Url;

use super::backups;
use super::cluster::finding;
use super::identities;
use super::kinds::{self, ADD_MEMBER, CHANGE_SETTING};
use crate::words::{count, duration, list};

/// The archive of an idle cluster can be five minutes old.
const ARCHIVE_SECONDS_MAX: f64 = 15.0 * 60.0;
/// A daily snapshot may be an hour late.
const SNAPSHOT_SECONDS_MAX: f64 = 25.0 * 3600.0;
/// The unsafe flags, with their consequences.
const UNSAFE_FLAGS: [(&str, Severity, &str); 10] = [
    ("--force-new-cluster", Critical, "its next start removes all other members"),
    ("--unsafe-no-fsync", Critical, "acknowledged writes are lost if its machine stops"),
    ("--strict-reconfig-check=false", Warning, "a change of the membership can lose the quorum"),
    ("--begin-anew", Warning, "after a loss of all members, an empty cluster begins although there is a backup"),
    ("--pre-vote=false", Warning, "a member that was cut off forces an election when it returns"),
    ("--enable-pprof", Warning, "profiles need no user"),
    ("--socket-reuse-port", Warning, "a second process can take connections at its ports"),
    ("--discard-v2-keys", Warning, "another import would drop keys of API version 2"),
    (ALONE, Warning, "--initial-cluster lists no other member, so a lost disk begins a second, empty cluster"),
    (LENIENT, Warning, "a majority that has lost its data begins a second, empty cluster while the others are down"),
];
/// It is harmless in a cluster of one.
const ALONE: &str = "--initial-cluster-state=new";
/// It is reported only by members that have the state `new`.
const LENIENT: &str = "--strict-first-start=false";

/// A member that has answered. Of etcd, only the advertised URLs and the quota are known.
struct Examined<'a> {
    name: &'a str,
    observation: &'a Observation,
    setup: Setup,
}

/// Applies every rule. `is_auth_enabled` is `None` if that is unknown.
pub fn production(survey: &[MemberSurvey], is_auth_enabled: Option<bool>) -> Vec<Finding> {
    let members: Vec<Examined<'_>> = survey.iter().filter_map(examined).collect();
    let authentication = (is_auth_enabled == Some(false)).then(|| authentication(&members));
    let single = [
        authentication,
        rotation(&members),
        backup(&members, kinds::Kind::of(survey)),
        compaction(&members),
        size(survey),
        unknown(&members),
    ];
    [plain_ports(&members), peer_ports(&members), unsafe_flags(&members), differences(&members)]
        .into_iter()
        .flatten()
        .chain(single.into_iter().flatten())
        .chain(identities::shared_keys(survey))
        .chain(backups::risks(survey, report))
        .map(|it| kinds::Kind::of(survey).adapt(survey, it))
        .collect()
}

fn examined(member: &MemberSurvey) -> Option<Examined<'_>> {
    let observation = member.observation.as_ref()?;
    let mut setup = observation.setup.clone().unwrap_or_else(|| {
        let ports = [(Kind::Client, &member.client_urls), (Kind::Peer, &member.peer_urls)].map(|(kind, urls)| {
            let port = |url: &String| Port { kind: kind.into(), url: url.clone(), needs_certificate: !is_plain(url) };
            urls.iter().map(port).collect::<Vec<_>>()
        });
        Setup { ports: ports.concat(), ..Setup::default() }
    });
    if observation.quota_bytes > 0 {
        setup.shared.insert("quota-backend-bytes".to_owned(), observation.quota_bytes.to_string());
    }
    Some(Examined { name: &member.name, observation, setup })
}

/// The permissions of its file protect a unix socket.
fn is_plain(url: &str) -> bool {
    url.starts_with("http://")
}

fn is_loopback(url: &str) -> bool {
    let is_local = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
    Url::parse(url).is_ok_and(|url| is_local(url.host()))
}

/// The ports of a kind that match, such as `m1 at http://10.0.0.1:2379`. `None` if there are none.
fn ports(members: &[Examined<'_>], kind: Kind, matches: impl Fn(&Port) -> bool) -> Option<String> {
    let all = members.iter().flat_map(|member| member.setup.ports.iter().map(|port| (member.name, port)));
    let found = all.filter(|(_, port)| port.kind() == kind && !port.url.starts_with("unix") && matches(port));
    let found: Vec<String> = found.map(|(name, port)| format!("{name} at {}", port.url)).collect();
    (!found.is_empty()).then(|| list(&found))
}

/// A finding whose advice is to change a setting.
fn report(code: &str, severity: Severity, summary: &str, evidence: String, advice: &str) -> Finding {
    finding(code, severity, summary.to_owned(), evidence, (advice, CHANGE_SETTING))
}

fn plain_ports(members: &[Examined<'_>]) -> Vec<Finding> {
    let kinds = [
        (Kind::Client, Critical, "client ports have no TLS", "Use https in --listen-client-urls, with --cert-file"),
        (Kind::Peer, Critical, "peer ports have no TLS", "Use https in --listen-peer-urls, with --peer-cert-file"),
        (
            Kind::Metrics,
            Note,
            "metrics ports have no TLS",
            "They show no keys. Restrict them with a firewall, or else change --listen-metrics-urls",
        ),
    ];
    let of = |(kind, severity, summary, advice)| {
        let is_exposed = |port: &Port| is_plain(&port.url) && !(kind == Kind::Metrics && is_loopback(&port.url));
        Some(report("plain-port", severity, summary, ports(members, kind, is_exposed)?, advice))
    };
    kinds.into_iter().filter_map(of).collect()
}

/// Users and roles do not apply at the peer port.
fn peer_ports(members: &[Examined<'_>]) -> Vec<Finding> {
    let open = ports(members, Kind::Peer, |port| !port.needs_certificate).map(|evidence| {
        let summary = "anyone who reaches a peer port can read and change all keys";
        let advice = "Set --peer-client-cert-auth and --peer-trusted-ca-file";
        report("unauthenticated-port", Critical, summary, format!("no certificate is required by {evidence}"), advice)
    });
    let trusting: Vec<&str> = members.iter().filter(|it| it.setup.peers_trust_clients).map(|it| it.name).collect();
    let shared = (!trusting.is_empty()).then(|| {
        let evidence = format!("on {}, the same authority is trusted for peers and for clients", list(&trusting));
        let advice = "Use a separate authority for peers, or set --peer-cert-allowed-hostname";
        report("unauthenticated-port", Critical, "a client can act as a member", evidence, advice)
    });
    open.into_iter().chain(shared).collect()
}

fn authentication(members: &[Examined<'_>]) -> Finding {
    let (severity, evidence) = match ports(members, Kind::Client, |port| !port.needs_certificate) {
        Some(open) => (Critical, format!("anyone who reaches {open} can read and change all keys")),
        None => (Warning, "every client that can connect can read and change all keys".to_owned()),
    };
    let next = ("Create the user root, and a user for each client. Then enable it", "etcdctl auth enable");
    finding("no-authentication", severity, "authentication is disabled".to_owned(), evidence, next)
}

fn rotation(members: &[Examined<'_>]) -> Option<Finding> {
    // The generations of a company's authority have no common name, so only a comparison shows an old one.
    let trusted = |it: &Examined<'_>| it.observation.identities.as_ref().map_or(0, |it| it.client_authorities.len());
    let fewest = members.iter().map(trusted).filter(|count| *count > 0).min().unwrap_or_default();
    let names: Vec<&str> =
        members.iter().filter(|it| it.observation.is_rotating || trusted(it) > fewest).map(|it| it.name).collect();
    (!names.is_empty()).then(|| {
        let summary = "a rotation of the authorities is not finished".to_owned();
        let evidence = format!("the old ones are still trusted by {}", list(&names));
        let advice = "When all hosts and clients have the new files, run this, and then `etcdutl cluster apply`";
        finding("rotation", Warning, summary, evidence, (advice, "etcdutl cluster rotate --finish"))
    })
}

fn unsafe_flags(members: &[Examined<'_>]) -> Vec<Finding> {
    let mut flags: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in members {
        member.setup.unsafe_flags.iter().for_each(|flag| flags.entry(flag).or_default().push(member.name));
    }
    flags.retain(|flag, _| *flag != ALONE || members.len() > 1);
    let of = |(flag, names): (&str, Vec<&str>)| {
        let known = UNSAFE_FLAGS.into_iter().find(|(known, ..)| *known == flag);
        let (_, severity, consequence) = known.unwrap_or((flag, Warning, "it is not meant for production"));
        let (summary, evidence) = (format!("{flag} is set"), format!("on {}; {consequence}", list(&names)));
        let change = match flag {
            ALONE => "Set it to existing, list all members",
            LENIENT => {
                "It is the default. Set ETCD_STRICT_FIRST_START=true or --initial-cluster-state=existing (in a configuration \
                 file, initial-cluster-state: existing)"
            }
            _ => "Remove it",
        };
        report("unsafe-flag", severity, &summary, evidence, change)
    };
    flags.into_iter().map(of).collect()
}

fn differences(members: &[Examined<'_>]) -> Vec<Finding> {
    let mut settings: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for member in members {
        for (flag, value) in &member.setup.shared {
            settings.entry(flag).or_default().entry(value).or_default().push(member.name);
        }
    }
    let of = |(flag, values): (&str, BTreeMap<&str, Vec<&str>>)| {
        let groups: Vec<String> = values.iter().map(|(value, names)| format!("{value} on {}", list(names))).collect();
        let advice = "Give all members the same value";
        report("different-settings", Warning, &format!("--{flag} differs between members"), groups.join("; "), advice)
    };
    settings.into_iter().filter(|(_, values)| values.len() > 1).map(of).collect()
}

fn backup(members: &[Examined<'_>], kind: kinds::Kind<'_>) -> Option<Finding> {
    let known = || members.iter().filter_map(|it| Some((it.observation.backups?, it.observation.counters.as_ref()?)));
    let age = |time: fn(&Backups) -> f64| {
        known().filter(|(it, _)| time(it) > 0.0).map(|(it, now)| (now.time - time(&it)).max(0.0)).reduce(f64::min)
    };
    let (snapshot, report, archive) = (age(|it| it.snapshot_time), age(|it| it.report_time), age(|it| it.archive_time));
    // The snapshots of an archiver are no backup unless it can store them.
    let snapshot = snapshot.filter(|snapshot| report.is_none_or(|report| *snapshot < report));
    if archive.is_some_and(|age| age <= ARCHIVE_SECONDS_MAX) || snapshot.is_some_and(|age| age <= SNAPSHOT_SECONDS_MAX)
    {
        return None;
    }
    let running = known().map(|(_, now)| now.time - now.started).reduce(f64::max)?;
    let evidence = match (snapshot, archive, report) {
        (Some(age), ..) => format!("the last snapshot was taken {} ago", duration(age)),
        (_, Some(age), _) => format!("the newest state in the archive is {} old", duration(age)),
        (.., Some(_)) => "an archiver has started, but has stored nothing yet".to_owned(),
        _ => format!("no snapshot or archive is known; members know those of the last {}", duration(running)),
    };
    let cause =
        "If an archiver should run, its log or that of its member has the cause. Otherwise set --archive-location";
    let by_hand = format!("{cause}, or start one");
    let next = if kind == kinds::Kind::ByHand {
        (by_hand.as_str(), "etcdctl archive run LOCATION")
    } else {
        (cause, CHANGE_SETTING)
    };
    Some(finding("no-backup", Warning, "there is no recent backup".to_owned(), evidence, next))
}

fn compaction(members: &[Examined<'_>]) -> Option<Finding> {
    let never = |it: &Examined<'_>| {
        it.observation.setup.is_some() && !it.observation.has_auto_compaction && it.observation.compacted == 0
    };
    (!members.is_empty() && members.iter().all(never)).then(|| {
        let evidence = "there is no automatic compaction, and no client has compacted yet".to_owned();
        let advice = "Set --auto-compaction-retention, unless a client such as Kubernetes compacts";
        report("no-compaction", Warning, "the history grows until the quota is reached", evidence, advice)
    })
}

fn size(survey: &[MemberSurvey]) -> Option<Finding> {
    let voters = survey.iter().filter(|member| !member.is_learner).count();
    (voters < 3).then(|| {
        let next = ("Add members until there are three", ADD_MEMBER);
        let evidence = format!("it has {}", count(voters as u64, "voter"));
        finding("few-members", Warning, "the cluster survives no failure".to_owned(), evidence, next)
    })
}

fn unknown(members: &[Examined<'_>]) -> Option<Finding> {
    let names: Vec<&str> = members.iter().filter(|it| it.observation.setup.is_none()).map(|it| it.name).collect();
    (!names.is_empty()).then(|| {
        let summary = format!("not examined: the flags, client certificates and backups of {}", list(&names));
        let evidence = "etcd and older versions of Quorate do not tell them, and a metrics port does not".to_owned();
        finding("not-examined", Note, summary, evidence, ("Check them on each machine", kinds::SHOW_SETTINGS))
    })
}
