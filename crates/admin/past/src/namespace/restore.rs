//! The two steps of a restore: read and plan, then write.

use std::time::Duration;

use crate::Warn;
use archive::read::{Point, Source, Target};
use bytes::Bytes;
use changes::{Rehearsal, WriteError, Writer};
use quorate_client::Client;
use tokio::time::sleep;

use crate::namespace::earlier::Earlier;
use crate::namespace::error::{Error, Result};
use crate::namespace::layout::{Layout, NAMESPACES};
use crate::namespace::outside::Outside;
use crate::namespace::plan::Plan;
use crate::namespace::revision::{Advice, Phase, Revisions, phase};
use crate::namespace::stored::{Stored, blockers};

/// The shortest time between txns. Controllers that fall far behind would need a longer pause.
const TXN_INTERVAL: Duration = Duration::from_millis(2);

/// Where the old objects come from, and which of them may return.
pub struct Options {
    /// The archive or snapshot file. `None` is the history of the cluster.
    pub source: Option<Source>,
    /// The state to return to. `None` is the last one before the deletion began. Without a source it must be a
    /// revision.
    pub target: Option<Target>,
    /// Whether to also restore objects whose encryption key no current object uses.
    pub allows_unused_keys: bool,
    /// The time limit of each request.
    pub request_timeout: Duration,
    /// The commands that errors advise.
    pub advice: Advice,
}

/// A restore that is ready to be written.
pub struct Restore {
    /// What it writes, and what it does not.
    pub plan: Plan,
    /// The state that it returns to.
    pub point: Point,
    /// Whether the Namespace existed when the plan was made.
    pub namespace_exists: bool,
    namespace_key: Bytes,
    writer: Writer,
}

impl Restore {
    /// Reads the old and the current objects, and makes the plan. Changes nothing.
    pub async fn prepare(client: &Client, layout: &Layout, options: Options, warn: Warn<'_>) -> Result<Restore> {
        let Options { source, target, allows_unused_keys, request_timeout, advice } = options;
        let (client, namespace_key) = (&client.clone().with_timeout(Some(request_timeout)), layout.namespace_key());
        let mut revisions = Revisions { client, request_timeout, source, layout, advice: &advice, warn };

        let namespace = client.kv().get(namespace_key.clone()).await?;
        let (phase, namespace_exists) = (phase(namespace.as_ref()), namespace.is_some());
        let is_terminating = phase == Phase::Terminating;
        let versions =
            if target.is_none() || is_terminating { revisions.versions(Target::Newest).await? } else { Vec::new() };
        let planned = match target.map_or_else(|| revisions.choose(phase, &versions), Ok) {
            Ok(target) => make_plan(&mut revisions, target, phase, allows_unused_keys).await,
            Err(error) => Err(error),
        };
        let (plan, point) = if is_terminating {
            let blockers = blockers(&Stored::all(layout, layout.list(client, 0).await?));
            let refusal = revisions.terminating(&blockers, &versions);
            match planned {
                // Without stages nothing is written, even if the caller ignores the refusal.
                Ok((plan, point)) => (Plan { stages: Vec::new(), refusal: Some(refusal), blockers, ..plan }, point),
                Err(error) => return Err(Error::Terminating { refusal, reason: error.to_string() }),
            }
        } else {
            planned?
        };
        let mut writer = Writer::new(client.clone(), plan.written.len(), "restored");
        // The Namespace may be created or deleted meanwhile.
        writer.guard(&namespace_key, namespace.as_ref());
        Ok(Restore { plan, point, namespace_exists, namespace_key, writer })
    }

    /// Finds out whether the cluster accepts the objects from this user. Changes nothing.
    pub async fn rehearse(&mut self, extent: Rehearsal) -> std::result::Result<(), WriteError> {
        self.writer.rehearse(self.plan.stages.iter().flatten().flatten().cloned(), extent).await
    }

    /// Writes the objects, and stops if one has changed since the plan was made.
    ///
    /// `pause` is the time for controllers to see owners before their dependents follow. `progress` gets a text before
    /// each txn.
    pub async fn write(&mut self, pause: Duration, progress: &dyn Fn(String)) -> std::result::Result<(), WriteError> {
        for (number, stage) in self.plan.stages.iter().enumerate() {
            if number > 0 {
                sleep(pause).await;
            }
            for txn in stage {
                let mut unrecorded = |_| Ok(());
                let (result, ()) = tokio::join!(self.writer.write(txn, progress, &mut unrecorded), sleep(TXN_INTERVAL));
                result?;
            }
            if *stage[0][0].key() == self.namespace_key {
                self.writer.clear_guards();
            }
        }
        Ok(())
    }

    /// The number of objects that were written, also after a failure.
    pub fn applied(&self) -> usize {
        self.writer.applied()
    }
}

/// The plan, and the state that it returns to. `phase` is that of the Namespace now.
async fn make_plan(
    revisions: &mut Revisions<'_>,
    target: Target,
    phase: Phase,
    allows_unused_keys: bool,
) -> Result<(Plan, Point)> {
    let (client, layout, warn) = (revisions.client, revisions.layout, revisions.warn);
    let namespace_key = layout.namespace_key();
    let (old, point) = revisions.keys(target, warn).await?;
    revisions.check(old.iter().find(|kv| kv.key == namespace_key), &point).await?;
    // All that a Terminating namespace still has will be gone before a restore.
    let current = if phase == Phase::Terminating { Vec::new() } else { layout.list(client, 0).await? };
    let [old, current] = [old, current].map(|keys| Stored::all(layout, keys));
    // An unreadable older history must not prevent the restore.
    let earlier = Earlier::find(revisions, point.revision, &old, &current).await.unwrap_or_else(|error| Earlier {
        note: Some(format!("Objects that were deleted earlier are not named: {error}")),
        ..Earlier::default()
    });
    let mut outside = Outside::read(client, layout, &old).await?;
    if !allows_unused_keys {
        outside.check_encryption(client, layout, &old).await?;
    }
    let plan = Plan { earlier, ..Plan::new(&old, &current, &outside) };
    let label = format!("{NAMESPACES}/{}", layout.namespace);
    if let Some((_, reason)) = plan.not_restored.iter().find(|(object, _)| *object == label && phase == Phase::Missing)
    {
        return Err(Error::NotRestorable { reason: reason.clone() });
    }
    Ok((plan, point))
}
