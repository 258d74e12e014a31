//! Fetches hashes that can be compared, while the cluster is written to and compacted.

use quorate_client::{COMPACTED, Client, Result};
use tokio::task::JoinSet;

/// The hash of a member's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hash {
    /// The last revision that it covers.
    pub revision: i64,
    /// The revision up to which the history is compacted.
    pub compacted: i64,
    /// The checksum.
    pub value: u32,
}

/// Whether all hashes exist and cover the same revisions.
pub fn are_comparable(hashes: &[Result<Hash>]) -> bool {
    let mut spans = hashes.iter().map(|hash| hash.as_ref().ok().map(|hash| (hash.revision, hash.compacted)));
    let first = spans.next().flatten();
    first.is_some() && spans.all(|span| span == first)
}

/// One hash for each client. A concurrent compaction can make them incomparable.
pub async fn fetch(clients: &[Client]) -> Vec<Result<Hash>> {
    let statuses = on_each(clients.iter().cloned(), |client| async move { client.status().await }).await;
    let common = statuses.iter().flatten().filter_map(|status| status.header).map(|header| header.revision).min();
    let hashes = at(clients, common.unwrap_or(0)).await;
    // At the compacted revision, etcd 3.5 refuses, and other members return a hash from before the compaction unless
    // they have restarted. Neither happens for revision 0, which is the current one.
    let is_compaction = |hash: &Result<Hash>| hash.as_ref().err().is_none_or(|error| error.has_message(COMPACTED));
    if !are_comparable(&hashes) && hashes.iter().all(is_compaction) { at(clients, 0).await } else { hashes }
}

async fn at(clients: &[Client], revision: i64) -> Vec<Result<Hash>> {
    let hash = |client: Client| async move {
        let response = client.hash_kv(revision).await?;
        // etcd 3.5 has no `hash_revision`.
        let revision = if revision == 0 { response.header.unwrap_or_default().revision } else { revision };
        // A history that was never compacted has -1 or 0.
        Ok(Hash { revision, compacted: response.compact_revision.max(0), value: response.hash })
    };
    on_each(clients.iter().cloned(), hash).await
}

/// Runs `work` for all items concurrently. The results are in the order of the items.
pub async fn on_each<T, F>(items: impl IntoIterator<Item = T>, work: impl Fn(T) -> F) -> Vec<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let numbered = |(number, future): (usize, F)| async move { (number, future.await) };
    let mut results = items.into_iter().map(work).enumerate().map(numbered).collect::<JoinSet<_>>().join_all().await;
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}
