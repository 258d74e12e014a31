//! Findings about the certificates of clients, and about the hosts of `etcdutl cluster`.

use std::collections::{BTreeMap, BTreeSet};

use proto::quoratepb::finding::Severity::{Critical, Note, Warning};
use proto::quoratepb::{ClientCertificate, Finding, Identities, MemberSurvey, Observation};
use syntax::{shell_operand, shell_word};

use super::cluster::{Cluster, finding};
use super::machines::{CERTIFICATE_CRITICAL_SECONDS, CERTIFICATE_WARNING_SECONDS};
use crate::words::{duration, list};

/// Only this many users get a finding. Their certificates expire first.
const CLIENTS_MAX: usize = 20;

/// The clients that refuse a certificate which a host has issued itself. BoringSSL has no constraints on addresses.
pub const BORING_CLIENTS: &str = "clients with BoringSSL, such as gRPC for Python, Ruby, PHP and C++";

/// What a member has told about the holders of certificates.
pub fn identities_of(member: &MemberSurvey) -> Option<&Identities> {
    member.observation.as_ref()?.identities.as_ref()
}

/// Whether the cluster comes from `etcdutl cluster init`, so that each host needs a folder.
fn has_folders(members: &[MemberSurvey]) -> bool {
    members.iter().filter_map(identities_of).any(|it| !it.host.is_empty())
}

/// A sentence and a space for advice that quotes the replacement of a member. It is empty without folders.
pub(super) fn lost_host_advice(members: &[MemberSurvey]) -> &'static str {
    if has_folders(members) {
        "A lost or stolen host needs `etcdutl cluster remove-member`, and then `add-member` and `apply`. "
    } else {
        ""
    }
}

/// Whether the client of `old` has evidently got the certificate `new`.
pub fn replaces(new: &ClientCertificate, old: &ClientCertificate) -> bool {
    !old.is_open
        && new.connected_at > old.connected_at
        && new.not_before >= old.not_before
        && new.user == old.user
        && new.serial != old.serial
}

/// The certificates that clients still use. One occurs once for each member that has seen it.
pub fn used_certificates(members: &[MemberSurvey]) -> Vec<&ClientCertificate> {
    let all: Vec<_> = members.iter().filter_map(identities_of).flat_map(|it| &it.clients).collect();
    all.iter().copied().filter(|old| !all.iter().any(|new| replaces(new, old))).collect()
}

pub(super) fn client_certificates(cluster: &Cluster<'_>) -> Vec<Finding> {
    let Some((_, period)) = cluster.periods().next() else { return Vec::new() };
    let mut used = used_certificates(cluster.members);
    used.sort_by_key(|it| (it.not_after, !it.is_open));
    let mut users = BTreeSet::new();
    used.retain(|it| users.insert(it.user.clone()));
    let of = |it: &ClientCertificate| {
        let left = it.not_after as f64 - period.now.time;
        let (verb, when) = match left {
            ..0.0 => ("has expired", format!("expired {} ago", duration(-left))),
            ..CERTIFICATE_WARNING_SECONDS => ("expires soon", format!("expires in {}", duration(left))),
            _ => return None,
        };
        let severity = if it.is_open && left < CERTIFICATE_CRITICAL_SECONDS { Critical } else { Warning };
        let holder = if it.user.is_empty() {
            "a client".to_owned()
        } else {
            format!("the user {}", syntax::go::escaped(&it.user))
        };
        let connection = if it.is_open { "an open connection" } else { "an earlier connection" };
        let evidence = format!("that of {connection} has the serial number {}, and {when}", it.serial);
        let mut trusted = cluster.observed().flat_map(|(_, it)| &it.certificates);
        let ends_with_authority =
            trusted.any(|ca| ca.source.ends_with("client-ca.pem") && ca.not_after <= it.not_after);
        let next = match it.is_generated {
            true if ends_with_authority => (
                "It ends with its authority, so a renewal cannot help. Replace the authority",
                "etcdutl cluster rotate",
            ),
            true => (
                "Run this, with --cert-lifetime if that is a month or less. Give the client its new files, and let it connect again",
                "etcdutl cluster renew",
            ),
            false => (
                "Give the client a new one, and let it connect again. Check the new date",
                "openssl x509 -noout -serial -enddate -in FILE",
            ),
        };
        Some(finding("client-certificate", severity, format!("the certificate of {holder} {verb}"), evidence, next))
    };
    used.into_iter().filter_map(of).take(CLIENTS_MAX).collect()
}

pub(super) fn missing_names(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |member: &MemberSurvey| {
        let names = Some(&identities_of(member)?.missing_names).filter(|names| !names.is_empty())?;
        let summary = format!("the certificates of {} lack a name", member.name);
        let evidence = format!("its URLs have {}, for which its authority may not sign", list(names));
        let command = format!("etcdutl cluster renew FOLDER --add-name {}", shell_word(&names.join(",")));
        let advice = "Run this for its folder, and then `etcdutl cluster apply`";
        Some(finding("certificate", Warning, summary, evidence, (advice, &command)))
    };
    cluster.members.iter().filter_map(of).collect()
}

pub(super) fn name_constraints(cluster: &Cluster<'_>) -> Vec<Finding> {
    let renews_both_ports = |observation: &Observation| {
        let renewed = observation.certificates.iter().filter(|it| it.renewal_due > 0);
        renewed.map(|it| &it.source).collect::<BTreeSet<_>>().len() > 1
    };
    let hosts = cluster.observed().filter(|(member, _)| identities_of(member).is_some_and(|it| !it.host.is_empty()));
    let names: Vec<&str> = hosts.filter(|(_, it)| renews_both_ports(it)).map(|(it, _)| it.name.as_str()).collect();
    if names.is_empty() {
        return Vec::new();
    }

    let summary = format!("{BORING_CLIENTS}, cannot connect");
    let evidence = format!("the certificates of {} renew themselves, which needs name constraints", list(&names));
    let advice = "If you have such clients, run this, and then `etcdutl cluster apply`. No restart is needed";
    vec![finding("name-constraints", Note, summary, evidence, (advice, "etcdutl cluster renew --plain-certs"))]
}

pub(super) fn unrevoked_hosts(cluster: &Cluster<'_>) -> Vec<Finding> {
    let name = |holder: &String| holder.split('/').nth(1).map(str::to_owned);
    let mut hosts: BTreeSet<_> =
        cluster.members.iter().filter_map(identities_of).flat_map(|it| &it.hosts).filter_map(name).collect();
    for member in cluster.members {
        let own = identities_of(member).and_then(|it| name(&it.host));
        // A member that has not told its name may run on any of the hosts.
        own.iter().for_each(|own| _ = hosts.remove(own));
        if !hosts.remove(&member.name) && member.observation.is_none() {
            return Vec::new();
        }
    }
    let of = |name: String| {
        let (summary, command) = (
            format!("the host {name} is not revoked"),
            format!("etcdutl cluster remove-member {}", shell_operand(name.as_bytes())),
        );
        let evidence = "it has no member, but its files still give access to all keys at the peer ports".to_owned();
        finding("unrevoked-host", Warning, summary, evidence, ("Unless it is about to join again, run", &command))
    };
    hosts.into_iter().filter(|_| cluster.has_list).map(of).collect()
}

pub(super) fn shared_keys(members: &[MemberSurvey]) -> Option<Finding> {
    let shares = |member: &&MemberSurvey| identities_of(member).is_some_and(|it| it.has_shared_keys);
    let names: Vec<&str> = members.iter().filter(shares).map(|member| member.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        let summary = "hosts have the keys of the authorities, and can make themselves root".to_owned();
        let evidence = format!("such authorities are used by {}. A removed host cannot be revoked", list(&names));
        let advice = "A rotation ends that, if each host gets the files of its own folder";
        finding("shared-keys", Warning, summary, evidence, (advice, "etcdutl cluster rotate"))
    })
}

/// How to call a member that has not started. The member list lacks its name, unless it is an initial one.
pub(crate) fn new_member(member: &MemberSurvey, hosts: &BTreeMap<String, String>) -> String {
    match member.peer_urls.iter().find_map(|url| hosts.get(url)) {
        Some(host) if member.name == syntax::hex(member.id) => format!("{host} (member {})", member.name),
        _ => format!("member {}", member.name),
    }
}
