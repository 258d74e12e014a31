//! Archivers that keep failing. They are reported even while another one works, because that one may be lost next.

use proto::quoratepb::Finding;
use proto::quoratepb::finding::Severity::Warning;

use super::cluster::{Cluster, finding};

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
