//! `--strict-import`: leaves etcd's files as they are unless the converted member could run in its cluster.
//!
//! etcd ignores the flags of the first start once it has data, so by default they may be out of date. Where a tool
//! generates them, they show which members it runs.

use crate::StartError;
use config::{Config, InitialCluster};
use store::roster::Roster;
use syntax::Url;

/// Refuses data of a cluster that has a member which `--initial-cluster` lacks. That one would never answer.
pub fn check_members(config: &Config, roster: &Roster) -> Result<(), StartError> {
    if !config.strict_import {
        return Ok(());
    }

    let initial =
        InitialCluster::parse(&config.initial_cluster).map_err(|error| StartError::Config(error.to_string()))?;
    let listed: Vec<Url> = initial.members.into_values().flatten().collect();
    let mut stored = roster.members().flat_map(|member| &member.peer_urls);
    let Some(url) = stored.find(|url| !Url::parse(url).is_ok_and(|url| listed.contains(&url))) else { return Ok(()) };

    let size = roster.members().len();
    let remedy = if url.contains("-headless.") {
        format!(
            "If the volume is from Bitnami's chart, set takeOverBitnami=true and replicaCount={size} in Quorate's, with \
             the old name, namespace and clusterDomain (docs/guides/bitnami.md)"
        )
    } else {
        "Correct that list, or give another directory".to_owned()
    };
    Err(StartError::Import(format!(
        "--data-dir {} has etcd's data of a cluster with a member at {url}, which --initial-cluster lacks. Nothing was \
         changed (--strict-import). {remedy}",
        config.data_dir.display()
    )))
}
