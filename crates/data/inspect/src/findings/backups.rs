//! Archivers that keep failing, and archives that are at risk.

use proto::quoratepb::finding::Severity::{self, Note, Warning};
use proto::quoratepb::{Archiver, Finding, LongerRetention, MemberSurvey};
use syntax::{shell_operand, shell_word};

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

pub(super) fn local_archives(cluster: &Cluster<'_>) -> Vec<Finding> {
    let places: Vec<_> =
        cluster.observed().filter_map(|(member, it)| Some((&*member.name, it.archiver.as_ref()?.local_id))).collect();
    if places.iter().all(|(_, id)| *id == places[0].1) {
        return Vec::new();
    }

    let names: Vec<&str> = places.iter().filter(|(_, id)| *id != 0).map(|(name, _)| *name).collect();
    let summary = "the archive is a local directory".to_owned();
    let evidence =
        format!("on {}, no other host has what the archiver writes, so it is lost with its host", list(&names));
    let advice = "Mount a file system of another machine there on all hosts, or set --archive-location to a bucket. Then \
                  check the archive";
    vec![finding("local-archive", Warning, summary, evidence, (advice, "etcdutl archive list LOCATION"))]
}

pub(super) fn short_retention(cluster: &Cluster<'_>) -> Vec<Finding> {
    let periods = cluster.observed().filter_map(|(_, it)| Some(it.archiver.as_ref()?.reported_retain_seconds));
    let Some(seconds) = periods.filter(|it| (1..RETAIN_SECONDS_MIN).contains(it)).min() else { return Vec::new() };

    let summary = "the archive keeps less than a day".to_owned();
    let evidence = format!("an archiver has a retention of {}", duration(seconds as f64));
    let advice = "Unless you want that, raise --archive-retain or the archiver's --retain. Then check the archive";
    vec![finding("short-retention", Note, summary, evidence, (advice, "etcdutl archive list LOCATION"))]
}

pub(super) fn longer_retention(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut reports = cluster.observed().filter_map(|(_, it)| it.archiver.as_ref()?.reported_longer.as_ref());
    let Some(LongerRetention { location, timeline, recorded, wanted }) = reports.next() else { return Vec::new() };

    let summary = "older parts of the archive keep their longer retention".to_owned();
    let evidence = format!("they have {recorded}, and new data has {wanted}");
    let advice = "They expire at their own period. To shorten that for good, prune them";
    let [timeline, wanted] = [timeline, wanted].map(|word| shell_word(word));
    let command =
        format!("etcdutl archive prune {} --timeline {timeline} --retain {wanted}", shell_operand(location.as_bytes()));
    vec![finding("longer-retention", Note, summary, evidence, (advice, &command))]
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
        let evidence = format!("on {names}, the archive is lost together with the host");
        let advice = "Set --archive-location to a bucket or a shared mount";
        report(
            "archive-on-data-disk",
            Warning,
            "the archive is on the disk of the data or of the system",
            evidence,
            advice,
        )
    });
    unencrypted.into_iter().chain(local).collect()
}
