//! Deletes objects: with one request if that works, and otherwise one by one.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::{StreamExt, stream};
use object_store::{ObjectStore, ObjectStoreExt};

use super::{Location, key};
use crate::Error;
use crate::error::status;
use crate::name::Name;

const CONCURRENT_REQUESTS: usize = 10;
/// After this many, the remaining objects are not tried.
const FAILURES_MAX: usize = 10;

/// The objects that may still exist, and the first cause.
pub(crate) struct Undeleted {
    pub names: Vec<Name>,
    pub error: Error,
}

impl Location {
    /// Deletes objects. Another archiver may have done so already.
    pub(crate) async fn delete(&self, names: &[Name]) -> Result<(), Undeleted> {
        let mut cause = None;
        if let Some(bucket) = self.bucket.as_ref().filter(|it| !it.lacks_bulk_delete.load(Relaxed)) {
            let Err(error) = delete_together(&*bucket.objects, names).await else { return Ok(()) };
            match status(&error) {
                Some(400 | 404 | 405 | 501) => bucket.lacks_bulk_delete.store(true, Relaxed),
                _ => cause = Some(error),
            }
        }

        let store = self.bucket.as_ref().map_or(&self.objects, |bucket| &bucket.singly);
        let delete = |at: usize| async move { store.delete(&key(&names[at])).await };
        let mut results = stream::iter(0..names.len()).map(delete).buffered(CONCURRENT_REQUESTS).boxed();
        let mut remaining = Vec::new();
        for name in names {
            let result = if remaining.len() < FAILURES_MAX { results.next().await } else { None };
            if !matches!(result, Some(Ok(()) | Err(object_store::Error::NotFound { .. }))) {
                remaining.push(name.clone());
                cause = cause.or(result.and_then(Result::err));
            }
        }

        match cause.filter(|_| !remaining.is_empty()) {
            Some(error) => Err(Undeleted { names: remaining, error: self.failed("delete from", error) }),
            None => Ok(()),
        }
    }
}

async fn delete_together(store: &dyn ObjectStore, names: &[Name]) -> object_store::Result<()> {
    let keys: Vec<_> = names.iter().map(|name| Ok(key(name))).collect();
    let mut results = store.delete_stream(stream::iter(keys).boxed());
    while results.next().await.transpose()?.is_some() {}
    Ok(())
}
