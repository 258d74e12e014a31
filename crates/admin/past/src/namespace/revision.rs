//! Chooses the revision to return to, and refuses those at which the Namespace was missing or Terminating.
//!
//! Kubernetes marks a Namespace as Terminating before it deletes any object in it.

use std::sync::Arc;
use std::time::Duration;

use crate::{History, Scope, Warn, Warning, describe};
use archive::read::{Point, Source, Target};
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use syntax::go::quote::escape_controls;

use crate::namespace::error::{Error, Result};
use crate::namespace::layout::Layout;
use crate::namespace::stored::{is_terminating, json_of};

/// The number of versions of the Namespace that are searched for its deletion.
const VERSIONS_MAX: usize = 1000;
/// The number of finalizers that an error names.
const BLOCKERS_MAX: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Active,
    Terminating,
    Missing,
    /// The value cannot be decoded.
    Unknown,
}

/// A deletion in a history has the version 0.
pub fn phase(namespace: Option<&KeyValue>) -> Phase {
    match namespace.filter(|kv| kv.version > 0).map(|kv| json_of(&k8s::decode(&kv.value))) {
        None => Phase::Missing,
        Some(json) if json.is_null() => Phase::Unknown,
        Some(json) if is_terminating(&json) => Phase::Terminating,
        Some(_) => Phase::Active,
    }
}

/// The revision before the last deletion began. The versions are the newest first.
fn before_deletion(versions: &[KeyValue]) -> Option<i64> {
    let begins = |pair: &&[KeyValue]| {
        matches!((phase(pair.last()), phase(pair.first())), (Phase::Active, Phase::Terminating | Phase::Missing))
    };
    versions.windows(2).find(begins).map(|pair| pair[0].mod_revision - 1)
}

/// The commands that errors advise, in backticks. Only the caller knows their flags.
pub struct Advice {
    /// Lists the versions of the Namespace.
    pub history: String,
    /// Saves a snapshot as `history.db`.
    pub save: String,
}

/// The history of a Namespace, in the cluster or in an archive.
pub struct Revisions<'a> {
    pub client: &'a Client,
    pub request_timeout: Duration,
    pub source: Option<Source>,
    pub layout: &'a Layout,
    pub advice: &'a Advice,
    pub warn: Warn<'a>,
}

impl Revisions<'_> {
    /// The default state. `current` is the phase of the Namespace now, and `versions` are its newest ones.
    pub fn choose(&self, current: Phase, versions: &[KeyValue]) -> Result<Target> {
        let (namespace, newest) = (&self.layout.namespace, phase(versions.first()));
        let ends_active = self.source.is_some() && matches!(newest, Phase::Active | Phase::Unknown);
        let is_backup = ends_active && self.source.as_ref().is_some_and(Source::is_file);
        let problem = match (current, before_deletion(versions)) {
            // A repeated command must not undo what has happened since the restore.
            (Phase::Active | Phase::Unknown, _) if !is_backup => {
                format!(
                    "the namespace {namespace} exists, so give --rev, or --time with --archive, and try --dry-run first"
                )
            }
            _ if ends_active => return Ok(Target::Newest),
            (_, Some(revision)) => return Ok(Target::Revision(revision)),
            _ if versions.iter().any(|kv| phase(Some(kv)) == Phase::Unknown) => format!(
                "the Namespace {namespace} cannot be decoded, so the start of its deletion is unknown. Give --rev a \
                 revision before its last few versions"
            ),
            _ if self.source.is_some() => {
                format!(
                    "the archive does not have the namespace {namespace} before its deletion{}",
                    self.typo(versions)
                )
            }
            _ => format!(
                "the history since the last compaction does not have the namespace {namespace} before its deletion. \
                 --archive reads it from a backup{}",
                self.typo(versions)
            ),
        };
        Err(self.refusal(problem, versions))
    }

    /// Why nothing is written into a Terminating namespace, and what to do.
    pub fn terminating(&self, blockers: &[(String, String)], versions: &[KeyValue]) -> String {
        let (namespace, save) = (&self.layout.namespace, &self.advice.save);
        let mut problem = format!(
            "the namespace {namespace} is Terminating, so Kubernetes would delete its objects again. Run the command \
             when it is gone"
        );
        for (at, (object, finalizer)) in blockers.iter().take(BLOCKERS_MAX).enumerate() {
            let (lead, blocker) = (if at == 0 { ". It waits for" } else { "," }, format!("{finalizer} of {object}"));
            problem += &format!("{lead} the finalizer {}", escape_controls(blocker.as_bytes(), &[]));
        }
        if blockers.len() > BLOCKERS_MAX {
            problem += &format!(" and {} more", blockers.len() - BLOCKERS_MAX);
        }
        problem += &format!(". `kubectl describe namespace {namespace}` shows what remains");
        if self.source.is_none() {
            problem +=
                &format!(". To keep the history from compaction, run {save} now, and later add --archive history.db");
        }
        self.refusal(problem, versions).to_string()
    }

    /// The keys of the namespace, and the state that they are from.
    pub async fn keys(&mut self, target: Target, warn: Warn<'_>) -> Result<(Vec<KeyValue>, Point)> {
        let (client, layout) = (self.client, self.layout);
        match (&mut self.source, target) {
            (Some(source), _) => {
                let layout = layout.clone();
                let (keys, point) =
                    source.selected_keys(Arc::new(move |key| layout.locate(key).is_some()), target).await?;
                point.warnings.iter().cloned().map(Warning::Archive).for_each(warn);
                crate::warn_of_other_cluster(client, &point, warn).await?;
                Ok((keys, point))
            }
            (None, Target::Revision(revision)) => {
                crate::readable(client, &layout.namespace_key(), Scope::Prefix, revision).await?;
                Ok((layout.list(client, revision).await?, Point { revision, ..Point::default() }))
            }
            (None, _) => unreachable!("only an archive has other targets"),
        }
    }

    /// Fails unless `old`, the Namespace at `point`, can be restored.
    pub async fn check(&mut self, old: Option<&KeyValue>, point: &Point) -> Result<()> {
        let state = match phase(old) {
            Phase::Active | Phase::Unknown => return Ok(()),
            Phase::Terminating => "was already Terminating",
            Phase::Missing => "did not exist",
        };
        let mut versions = self.versions(Target::Revision(point.revision)).await?;
        let typo = self.typo(&versions);
        versions.retain(|kv| kv.mod_revision <= point.revision);
        let problem = format!("the namespace {} {state} at revision {}{typo}", self.layout.namespace, describe(point));
        Err(self.refusal(problem, &versions))
    }

    /// The newest first. Only an archive is read up to `to`.
    pub async fn versions(&mut self, to: Target) -> Result<Vec<KeyValue>> {
        let range = Scope::Key.range(&self.layout.namespace_key());
        let history = match &mut self.source {
            Some(source) => History::read_archive(source, &range, to, VERSIONS_MAX, self.warn).await?,
            None => History::read(self.client, self.request_timeout, range, VERSIONS_MAX).await?,
        };
        Ok(history.versions.into())
    }

    /// A further sentence for a Namespace without any version.
    fn typo(&self, versions: &[KeyValue]) -> String {
        match versions {
            [] => format!(
                ". The key {} was not found: check the name and --etcd-prefix",
                escape_controls(&self.layout.namespace_key(), &[])
            ),
            _ => String::new(),
        }
    }

    fn refusal(&self, problem: String, versions: &[KeyValue]) -> Error {
        let advice = match before_deletion(versions) {
            Some(revision) => format!(". The last revision before its deletion is --rev {revision}"),
            None if versions.is_empty() => String::new(),
            None => format!(". {} lists its versions", self.advice.history),
        };
        Error::Revision { problem, advice }
    }
}
