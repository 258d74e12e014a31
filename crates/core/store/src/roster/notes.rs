//! What a member remembers about changes that it has refused. It survives a restart, but is in no hash or snapshot.

use serde::{Deserialize, Serialize};

use super::Member;
use crate::ids::MemberId;

/// How many notes of each kind are kept.
const NOTES_MAX: usize = 32;

/// The newest notes of each kind, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notes {
    /// The successors that an operator has removed before they were added.
    #[serde(with = "super::json::member_ids")]
    pub cancelled: Vec<MemberId>,
    /// The members whose addition other members may have accepted, because their `--max-learners` differed.
    #[serde(with = "super::json::members")]
    pub refused: Vec<Member>,
}

impl Notes {
    pub fn cancel(&mut self, id: MemberId) {
        push(&mut self.cancelled, id);
    }

    pub fn refuse(&mut self, member: &Member) {
        self.forget(member.id);
        push(&mut self.refused, member.clone());
    }

    pub fn refused(&self, id: MemberId) -> Option<&Member> {
        self.refused.iter().find(|member| member.id == id)
    }

    /// Forgets a refused addition, and returns its member.
    pub fn forget(&mut self, id: MemberId) -> Option<Member> {
        self.refused.extract_if(.., |member| member.id == id).next()
    }
}

fn push<T>(notes: &mut Vec<T>, note: T) {
    notes.drain(..notes.len().saturating_sub(NOTES_MAX - 1));
    notes.push(note);
}
