//! The two steps of a restore: read and plan, then write.

use std::sync::Arc;
use std::time::Duration;

use archive::read::{Point, Source, Target};
use bytes::Bytes;
use past::{Scope, Warn, Warning, WriteError, Writer};
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use tokio::time::sleep;

use crate::error::{Error, Result};
use crate::layout::{Layout, NAMESPACES};
use crate::outside::Outside;
use crate::plan::Plan;
use crate::revision::{Advice, Revisions};
use crate::stored::Stored;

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
        let target = revisions.choose(namespace.as_ref(), target).await?;
        let (old, point) = old_keys(client, revisions.source.as_mut(), layout, target, warn).await?;
        revisions.check(old.iter().find(|kv| kv.key == namespace_key), &point).await?;
        let current = layout.list(client, 0).await?;
        let [old, current] = [old, current].map(|keys| Stored::all(layout, keys));
        let mut outside = Outside::read(client, layout, &old).await?;
        if !allows_unused_keys {
            outside.check_encryption(client, layout, &old).await?;
        }
        let (plan, namespace_exists) = (Plan::new(&old, &current, &outside), namespace.is_some());
        let label = format!("{NAMESPACES}/{}", layout.namespace);
        if let Some((_, reason)) = plan.not_restored.iter().find(|(object, _)| *object == label && !namespace_exists) {
            return Err(Error::NotRestorable { reason: reason.clone() });
        }
        let mut writer = Writer::new(client.clone(), plan.written.len(), "restored");
        // The Namespace may be created or deleted meanwhile.
        writer.guard(&namespace_key, namespace.as_ref());
        Ok(Restore { plan, point, namespace_exists, namespace_key, writer })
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
                let (result, ()) = tokio::join!(self.writer.write(txn, progress), sleep(TXN_INTERVAL));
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

/// The keys of the namespace, and the state that they are from.
async fn old_keys(
    client: &Client,
    source: Option<&mut Source>,
    layout: &Layout,
    target: Target,
    warn: Warn<'_>,
) -> Result<(Vec<KeyValue>, Point)> {
    match (source, target) {
        (Some(source), _) => {
            let layout = layout.clone();
            let (keys, point) = source.selected_keys(Arc::new(move |key| layout.locate(key).is_some()), target).await?;
            point.warnings.iter().cloned().map(Warning::Archive).for_each(warn);
            past::warn_of_other_cluster(client, &point, warn).await?;
            Ok((keys, point))
        }
        (None, Target::Revision(revision)) => {
            past::readable(client, &layout.namespace_key(), Scope::Prefix, revision).await?;
            Ok((layout.list(client, revision).await?, Point { revision, ..Point::default() }))
        }
        (None, _) => unreachable!("only an archive has other targets"),
    }
}
