//! What the rules look at, and how they state a finding.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity;
use proto::quoratepb::{Counters, Diagnosis, Finding, MemberSurvey, Observation};

use super::kinds::Kind;
use crate::histories::Histories;
use crate::words::duration;
use syntax::shell_word;

/// The command that shows the state of all members.
pub(super) const STATUS: &str = "etcdctl endpoint status --cluster -w table";

/// The command that shows the hashes of all members.
pub(super) const HASHES: &str = "etcdctl endpoint hashkv --cluster -w table";

/// Part of all advice that replaces a member. A majority is no proof that the data of that member is worthless.
pub(super) const KEEP_DATA: &str =
    "Move the data of a member aside before you replace it, and keep it: it may have writes that the others lack";

/// What only the user's side knows about a cluster.
#[derive(Debug, Default)]
pub struct Given {
    /// Client URLs that the user has given, with the ids of the members that have answered there. A member list may
    /// lack the URLs of another history.
    pub endpoints: Vec<(String, u64)>,
    /// The names of the hosts in the admin folder, by their peer URLs.
    pub hosts: BTreeMap<String, String>,
}

/// A survey with its derived states.
pub(crate) struct Cluster<'a> {
    /// Those with another history have no observation here.
    pub members: &'a [MemberSurvey],
    pub previous: &'a [MemberSurvey],
    pub histories: &'a Histories,
    pub given: &'a Given,
    /// Without findings.
    pub diagnosis: &'a Diagnosis,
    pub has_leader: bool,
    /// Whether the members come from a member list. Otherwise learners count as voters.
    pub has_list: bool,
}

impl Cluster<'_> {
    /// The members that have answered.
    pub(super) fn observed(&self) -> impl Iterator<Item = (&MemberSurvey, &Observation)> {
        self.members.iter().filter_map(|member| Some((member, member.observation.as_ref()?)))
    }

    pub(super) fn kind(&self) -> Kind<'_> {
        Kind::of(self.members)
    }

    /// The members with metrics.
    pub(super) fn periods(&self) -> impl Iterator<Item = (&MemberSurvey, Period<'_>)> {
        self.observed().filter_map(|(member, it)| {
            Some((member, Period { now: it.counters.as_ref()?, earlier: it.earlier.as_ref() }))
        })
    }

    pub(super) fn name(&self, id: u64) -> String {
        self.members.iter().find(|member| member.id == id).map_or_else(|| syntax::hex(id), |member| member.name.clone())
    }
}

/// Whether a member was added, and has never published its client URLs.
pub(crate) fn is_new(member: &MemberSurvey) -> bool {
    member.client_urls.is_empty() && !member.peer_urls.is_empty()
}

/// The time between two readings of a member's counters, or since its start.
#[derive(Clone, Copy)]
pub(super) struct Period<'a> {
    pub now: &'a Counters,
    pub earlier: Option<&'a Counters>,
}

impl Period<'_> {
    pub fn seconds(self) -> f64 {
        (self.now.time - self.earlier.map_or(self.now.started, |earlier| earlier.time)).max(0.0)
    }

    pub fn text(self) -> String {
        format!("in the last {}", duration(self.seconds()))
    }
}

pub(super) fn finding(
    code: &str,
    severity: Severity,
    summary: String,
    evidence: String,
    (advice, command): (&str, &str),
) -> Finding {
    let (code, advice, command) = (code.to_owned(), advice.to_owned(), command.to_owned());
    Finding { code, severity: severity.into(), summary, evidence, advice, command }
}

/// The command that replaces a member at its own URLs. Its name would be ambiguous there.
pub(super) fn replacement(member: &MemberSurvey) -> String {
    format!("etcdctl member replace {:x} {}", member.id, shell_word(&member.peer_urls.join(",")))
}

/// What `reporter` says about TLS between itself and the member `id`.
pub(super) fn tls_error_at(reporter: &MemberSurvey, id: u64) -> Option<String> {
    Some(format!("{} reports: {}", reporter.name, reporter.observation.as_ref()?.tls_errors.get(&id)?))
}

/// A TLS error between `member` and any other.
pub fn tls_error(members: &[MemberSurvey], member: &MemberSurvey) -> Option<String> {
    let own = || members.iter().find_map(|other| tls_error_at(member, other.id));
    members.iter().find_map(|other| tls_error_at(other, member.id)).or_else(own)
}

/// A connection that `reporter` has rejected because of TLS, from the address of `member`.
pub(super) fn rejection_at(reporter: &MemberSurvey, member: &MemberSurvey) -> Option<String> {
    let error = reporter.observation.as_ref()?.rejections.get(&member.id)?;
    Some(format!("{} rejected a connection that may come from member {} ({error})", reporter.name, member.name))
}

/// A connection from the address of `member` that any other has rejected. It adds to a diagnosis, and proves nothing.
pub fn rejection(members: &[MemberSurvey], member: &MemberSurvey) -> Option<String> {
    members.iter().find_map(|other| rejection_at(other, member))
}
