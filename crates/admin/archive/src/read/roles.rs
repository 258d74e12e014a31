//! The roles that a cluster has got after a restored state. Some of them are revocations.

use std::collections::BTreeMap;

use futures_util::future::LocalBoxFuture;

use super::archive::Archive;
use super::restore::Restored;
use crate::Error;
use crate::catalog::Span;

impl Archive {
    /// For each history of a state's cluster and of its restores, the names of the roles in the newest snapshot. A
    /// snapshot with the state's own roles is not read.
    pub fn later_roles<'a>(&'a self, state: &'a Restored) -> LocalBoxFuture<'a, Vec<Result<Vec<Vec<u8>>, Error>>> {
        Box::pin(async move {
            let founder = self.catalog.founder(state.parent.cluster);
            let family = self.catalog.timelines.values().filter(|it| self.catalog.founder(it.id.cluster) == founder);
            let mut spans: Vec<Span<'_>> = family.filter_map(|timeline| timeline.spans().next_back()).collect();
            spans.sort_by_key(|span| (span.snapshot().revision, span.snapshot().time));

            let origin = |span: Span<'_>| {
                (span.timeline.id.cluster, self.catalog.lineage_of(span.timeline).and_then(|it| it.id()))
            };
            let newest: BTreeMap<_, _> = spans.into_iter().map(|span| (origin(span), span)).collect();

            let mut roles = Vec::new();
            for span in newest.into_values() {
                roles.push(self.roles(span, state).await);
                roles.extend(self.check_is_last(span).await.err().map(Err));
            }
            roles
        })
    }

    /// Fails if users or roles have changed after the snapshot of a span.
    async fn check_is_last(&self, span: Span<'_>) -> Result<(), Error> {
        let Some(last) = span.chunks.last() else { return Ok(()) };
        let seen = self.fetcher.chunk(span.timeline, last).await?.header.auth;
        if seen > Some(self.fetcher.summary(span).await?.auth) {
            let time = span.snapshot().time.floor();
            return Err(Error::Unavailable(format!("users or roles have changed since the last snapshot, of {time}")));
        }
        Ok(())
    }

    async fn roles(&self, span: Span<'_>, state: &Restored) -> Result<Vec<Vec<u8>>, Error> {
        let is_restored = state.point.origin.as_ref().is_some_and(|(_, name)| *name == span.timeline.id.name);
        if is_restored && self.fetcher.summary(span).await?.auth.revision == state.auth_revision {
            return Ok(Vec::new());
        }

        let rows = self.fetcher.rows(span, 0, drop).await?;
        Ok(rows.metadata().auth.roles().map(|role| role.name.to_vec()).collect())
    }
}
