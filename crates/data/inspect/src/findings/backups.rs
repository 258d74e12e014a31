//! Archivers that keep failing, and archives that are at risk.

use proto::quoratepb::finding::Severity::{self, Note, Warning};
use proto::quoratepb::{Archiver, Finding, MemberSurvey};

use super::cluster::{Cluster, finding};
use crate::words::{duration, list};

/// A shorter retention is questioned, because a mistake is often noticed only on the next day.
pub const RETAIN_SECONDS_MIN: u64 = 24 * 60 * 60;

/// A failure is reported even while another archiver works, because that one may be lost next.
pub(super) fn archivers(cluster: &Cluster<'_>) -> Vec<Finding> {
    let archivers = || cluster.observed().filter_map(|(member, it)| Some((&member.name, it.archiver.as_ref()?)));
    let own = archivers().map(|(name, it)| (format!("the archiver of {name} fails"), &it.failure));
    let reported = archivers().filter(|(_, it)| it.failure.is_empty());
    let reported = reported.map(|(_, it)| ("an archiver reports a failure".to_owned(), &it.reported_failure));
    let mut failures: Vec<_> = own.chain(reported).filter(|(_, cause)| !cause.is_empty()).collect();
    failures.dedup();
    let next = (
        "Remove the cause. The archiver tries again by itself. Restart it only to change a setting, because changes may \
         wait in it for their upload. Then check the archive",
        "etcdutl archive list LOCATION",
    );
    failures
        .into_iter()
        .map(|(summary, cause)| finding("archiver-fails", Warning, summary, cause.clone(), next))
        .collect()
}

pub(super) fn short_retention(cluster: &Cluster<'_>) -> Vec<Finding> {
    let periods = cluster.observed().filter_map(|(_, it)| Some(it.archiver.as_ref()?.reported_retain_seconds));
    let Some(seconds) = periods.filter(|it| (1..RETAIN_SECONDS_MIN).contains(it)).min() else { return Vec::new() };

    let summary = "the archive keeps less than a day".to_owned();
    let evidence = format!("an archiver has a retention of {}", duration(seconds as f64));
    let advice = "Unless you want that, raise --archive-retain or the archiver's --retain. Then check the archive";
    vec![finding("short-retention", Note, summary, evidence, (advice, "etcdutl archive list LOCATION"))]
}

/// The rules of `--production`. Every member counts, because its turn to archive may come.
pub(super) fn risks(
    survey: &[MemberSurvey],
    report: fn(&str, Severity, &str, String, &str) -> Finding,
) -> Vec<Finding> {
    let names = |has_risk: fn(&Archiver) -> bool| {
        let archivers = survey.iter().filter_map(|it| Some((&it.name, it.observation.as_ref()?.archiver.as_ref()?)));
        let names: Vec<&str> = archivers.filter(|(_, it)| has_risk(it)).map(|(name, _)| name.as_str()).collect();
        (!names.is_empty()).then(|| list(&names))
    };
    let unencrypted = names(|it| it.is_unencrypted).map(|names| {
        let evidence =
            format!("the archiver has no recipient on {names}; whoever can read the archive can read all keys");
        let advice = "Set --archive-recipient to a public key of age";
        report("unencrypted-archive", Warning, "the archive is not encrypted", evidence, advice)
    });
    let local = names(|it| it.is_on_data_disk).map(|names| {
        let evidence = format!("on {names}, the loss of that disk destroys both");
        let advice = "Set --archive-location to a bucket or a shared mount";
        report("archive-on-data-disk", Warning, "the archive is on the same disk as the data", evidence, advice)
    });
    unencrypted.into_iter().chain(local).collect()
}
