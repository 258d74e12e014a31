//! The answer to a progress request, and the feeds for which it holds.
//!
//! A request that seemed to be dropped may still be answered, and at etcd the creation of a later feed may overtake that
//! answer. A [`Creation`] therefore records how many answers may still predate its feed.

/// When the member created a feed.
#[derive(Clone, Copy)]
pub(super) struct Creation {
    pub revision: i64,
    /// The number of the last answer that may have been requested earlier.
    pub last_doubtful: u64,
}

pub(super) struct Answer {
    pub number: u64,
    pub revision: i64,
    pub is_periodic: bool,
    /// The streams that asked before the round. They wait until they are forgotten.
    pub streams: Vec<u64>,
    pub has_later_streams: bool,
}

impl Answer {
    /// Whether the feed has received all its events up to the answer's revision.
    pub fn covers(&self, feed: Creation) -> bool {
        (self.revision, self.number) > (feed.revision, feed.last_doubtful)
    }
}
