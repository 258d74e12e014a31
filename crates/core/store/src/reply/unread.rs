//! The KeyValues of a reply that are still on disk.
//!
//! Applying an entry does not read the KeyValues that it returns, because every later entry would wait for that. The
//! reply has an empty KeyValue in place of each such record. The thread that answers the client reads them.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::fault::Fault;

/// Records to read. They pin the log.
#[derive(Clone)]
pub struct UnreadKvs {
    pub(crate) count: usize,
    pub(crate) size_bytes: usize,
    /// Returns the KeyValues in the order of the reply.
    pub(crate) read: Arc<dyn Fn() -> Result<Vec<Bytes>, Fault> + Send + Sync>,
}

impl UnreadKvs {
    /// The number of records.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The size of the records.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }
}

impl PartialEq for UnreadKvs {
    fn eq(&self, other: &UnreadKvs) -> bool {
        Arc::ptr_eq(&self.read, &other.read)
    }
}

impl fmt::Debug for UnreadKvs {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "UnreadKvs {{ size_bytes: {} }}", self.size_bytes)
    }
}
