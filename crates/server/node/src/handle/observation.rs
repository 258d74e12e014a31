//! Asks another member about its state.

use super::Handle;
use member::ids::MemberId;
use prost::Message as _;
use proto::quoratepb::{Observation, PeerRequest};
use std::time::Duration;

/// What a member has told.
pub(crate) enum Answer {
    Quorate(Box<Observation>),
    /// etcd tells nothing about itself.
    Etcd,
    None,
}

impl Handle {
    pub(crate) async fn observe(&self, id: MemberId, timeout: Duration) -> Answer {
        let answer = tokio::time::timeout(timeout, self.peers().inspect(id, &PeerRequest::default())).await;
        match answer.ok().and_then(Result::ok).map(|body| body.map(Observation::decode)) {
            Some(Some(Ok(it))) if it.id == id.0 => Answer::Quorate(Box::new(it)),
            Some(None) => Answer::Etcd,
            _ => Answer::None,
        }
    }
}
