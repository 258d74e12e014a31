//! A reply whose KeyValues are still on disk.
//!
//! Applying an entry does not read the KeyValues that it returns, because every later entry would wait for that. The
//! reply has an empty KeyValue in place of each such record. The thread that answers the client reads them.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::{OpReply, Reply, TxnReply};
use crate::fault::Fault;

/// Reads the missing KeyValues, in the order of the reply. It pins the log.
type Read = dyn Fn() -> Result<Vec<Bytes>, Fault> + Send + Sync;

/// See [`Reply::Unread`].
#[derive(Clone)]
pub struct UnreadReply {
    reply: Reply,
    size_bytes: usize,
    read: Arc<Read>,
}

impl UnreadReply {
    pub(crate) fn new(reply: Reply, size_bytes: usize, read: Arc<Read>) -> UnreadReply {
        UnreadReply { reply, size_bytes, read }
    }

    /// The reply with its gaps.
    pub fn partial(&self) -> &Reply {
        &self.reply
    }

    /// The size of the records to read.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Reads the records, and returns the whole reply.
    pub fn read(&self) -> Result<Reply, Fault> {
        let (mut reply, mut read) = (self.reply.clone(), (self.read)()?.into_iter());
        let mut fill = |kvs: &mut [Bytes]| {
            kvs.iter_mut().filter(|kv| kv.is_empty()).for_each(|kv| *kv = read.next().expect("a record for each gap"));
        };
        match &mut reply {
            Reply::Range(range) => fill(&mut range.kvs),
            Reply::Put(put) => fill(put.prev_kv.as_mut_slice()),
            Reply::DeleteRange(delete) => fill(&mut delete.prev_kvs),
            Reply::Txn(txn) => fill_txn(txn, &mut fill),
            other => unreachable!("{other:?} has no KeyValues"),
        }
        assert!(read.next().is_none(), "a gap for each record");
        Ok(reply)
    }
}

fn fill_txn(txn: &mut TxnReply, fill: &mut dyn FnMut(&mut [Bytes])) {
    for response in &mut txn.responses {
        match response {
            OpReply::Range(range) => fill(&mut range.kvs),
            OpReply::Put(put) => fill(put.prev_kv.as_mut_slice()),
            OpReply::DeleteRange(delete) => fill(&mut delete.prev_kvs),
            OpReply::Txn(nested) => fill_txn(nested, fill),
        }
    }
}

impl PartialEq for UnreadReply {
    fn eq(&self, other: &UnreadReply) -> bool {
        Arc::ptr_eq(&self.read, &other.read)
    }
}

impl fmt::Debug for UnreadReply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "UnreadReply {{ reply: {:?}, size_bytes: {} }}", self.reply, self.size_bytes)
    }
}
