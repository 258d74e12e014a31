//! The roster's JSON, as Go writes it and etcd stores and sends it.
//!
//! Field names and the omission of empty fields follow etcd. A missing list may be encoded as `null`. Unknown fields
//! are ignored.

use proto::raftpb::ConfState;
use serde::{Deserialize, Serialize};

use super::{Downgrade, Member};
use crate::ids::MemberId;

/// Roster data that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {what}: {reason}")]
pub struct Malformed {
    what: &'static str,
    reason: String,
}

impl Malformed {
    pub(crate) fn new(what: &'static str, reason: impl ToString) -> Malformed {
        Malformed { what, reason: reason.to_string() }
    }
}

#[derive(Serialize, Deserialize)]
struct MemberJson {
    id: u64,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isLearner", default, skip_serializing_if = "is_false")]
    is_learner: bool,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(rename = "clientURLs", default, skip_serializing_if = "Option::is_none")]
    client_urls: Option<Vec<String>>,
}

/// The context of a ConfChange is a member with two more fields.
#[derive(Deserialize)]
struct ChangeJson {
    #[serde(flatten)]
    member: MemberJson,
    #[serde(rename = "isPromote", default)]
    is_promote: bool,
    /// etcd ignores this field, so no value of it is malformed.
    #[serde(rename = "QuorateMaxLearners", default)]
    learners_max: serde_json::Value,
}

#[derive(Serialize, Deserialize)]
struct DowngradeJson {
    #[serde(rename = "target-version", default)]
    target_version: String,
    #[serde(default)]
    enabled: bool,
}

#[derive(Serialize, Deserialize)]
struct ConfStateJson {
    #[serde(default, skip_serializing_if = "is_none_or_empty")]
    voters: Option<Vec<u64>>,
    #[serde(default, skip_serializing_if = "is_none_or_empty")]
    learners: Option<Vec<u64>>,
    #[serde(default, skip_serializing_if = "is_none_or_empty")]
    voters_outgoing: Option<Vec<u64>>,
    #[serde(default, skip_serializing_if = "is_none_or_empty")]
    learners_next: Option<Vec<u64>>,
    #[serde(default)]
    auto_leave: bool,
}

fn is_false(flag: &bool) -> bool {
    !flag
}

fn is_none_or_empty(list: &Option<Vec<u64>>) -> bool {
    list.as_ref().is_none_or(Vec::is_empty)
}

impl From<MemberJson> for Member {
    fn from(json: MemberJson) -> Member {
        Member {
            id: MemberId(json.id),
            peer_urls: json.peer_urls.unwrap_or_default(),
            is_learner: json.is_learner,
            name: json.name,
            client_urls: json.client_urls.unwrap_or_default(),
        }
    }
}

impl From<&Member> for MemberJson {
    fn from(member: &Member) -> MemberJson {
        MemberJson {
            id: member.id.0,
            peer_urls: Some(member.peer_urls.clone()),
            is_learner: member.is_learner,
            name: member.name.clone(),
            client_urls: (!member.client_urls.is_empty()).then(|| member.client_urls.clone()),
        }
    }
}

/// A list of members as a field of another structure.
pub(super) mod members {
    use serde::{Deserialize, Deserializer, Serializer};

    use super::{Member, MemberJson};

    pub fn serialize<S: Serializer>(members: &[Member], out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(members.iter().map(MemberJson::from))
    }

    pub fn deserialize<'a, D: Deserializer<'a>>(input: D) -> Result<Vec<Member>, D::Error> {
        Ok(Vec::<MemberJson>::deserialize(input)?.into_iter().map(Member::from).collect())
    }
}

/// Member ids as an array of numbers.
pub(super) mod member_ids {
    use serde::{Deserialize, Deserializer, Serializer};

    use super::MemberId;

    pub fn serialize<S: Serializer>(ids: &[MemberId], out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(ids.iter().map(|id| id.0))
    }

    pub fn deserialize<'a, D: Deserializer<'a>>(input: D) -> Result<Vec<MemberId>, D::Error> {
        Ok(Vec::<u64>::deserialize(input)?.into_iter().map(MemberId).collect())
    }
}

fn write(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain structs of numbers and strings always serialize")
}

fn read<'a, T: Deserialize<'a>>(what: &'static str, json: &'a [u8]) -> Result<T, Malformed> {
    serde_json::from_slice(json).map_err(|error| Malformed::new(what, error))
}

/// Encodes a member for the bucket `members`.
pub fn member_to_json(member: &Member) -> Vec<u8> {
    write(&MemberJson::from(member))
}

/// The context of the ConfChange that adds a member. That of a learner records `--max-learners`.
pub fn addition_to_json(member: &Member, learners_max: usize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Addition {
        #[serde(flatten)]
        member: MemberJson,
        #[serde(rename = "QuorateMaxLearners", skip_serializing_if = "Option::is_none")]
        learners_max: Option<usize>,
    }
    write(&Addition { member: member.into(), learners_max: member.is_learner.then_some(learners_max) })
}

/// Reads a value of the bucket `members`.
pub fn member_from_json(json: &[u8]) -> Result<Member, Malformed> {
    Ok(read::<MemberJson>("member", json)?.into())
}

/// The context of a ConfChange.
pub(super) struct Change {
    pub member: Member,
    pub is_promotion: bool,
    /// The proposer's limit on learners.
    pub learners_max: Option<usize>,
}

pub(super) fn change_from_json(json: &[u8]) -> Result<Change, Malformed> {
    let change: ChangeJson = read("context of a configuration change", json)?;
    let learners_max = change.learners_max.as_u64().map(|max| usize::try_from(max).unwrap_or(usize::MAX));
    Ok(Change { member: change.member.into(), is_promotion: change.is_promote, learners_max })
}

/// The context of the ConfChange that makes a learner a voter.
pub fn promotion_to_json(id: MemberId) -> Vec<u8> {
    #[derive(Serialize)]
    struct Promotion {
        #[serde(flatten)]
        member: MemberJson,
        #[serde(rename = "isPromote")]
        is_promote: bool,
    }
    let member = MemberJson { id: id.0, peer_urls: None, is_learner: false, name: String::new(), client_urls: None };
    write(&Promotion { member, is_promote: true })
}

/// Encodes a downgrade for the bucket `cluster`.
pub fn downgrade_to_json(downgrade: &Downgrade) -> Vec<u8> {
    let target_version = downgrade.target_version.clone();
    write(&DowngradeJson { target_version, enabled: downgrade.enabled })
}

/// Reads `cluster/downgrade`.
pub fn downgrade_from_json(json: &[u8]) -> Result<Downgrade, Malformed> {
    let DowngradeJson { target_version, enabled } = read("downgrade", json)?;
    Ok(Downgrade { target_version, enabled })
}

/// Encodes raft's configuration for `meta/confState`.
pub fn conf_state_to_json(state: &ConfState) -> Vec<u8> {
    write(&ConfStateJson {
        voters: Some(state.voters.clone()),
        learners: Some(state.learners.clone()),
        voters_outgoing: Some(state.voters_outgoing.clone()),
        learners_next: Some(state.learners_next.clone()),
        auto_leave: state.auto_leave,
    })
}

/// Reads `meta/confState`.
pub fn conf_state_from_json(json: &[u8]) -> Result<ConfState, Malformed> {
    let state: ConfStateJson = read("confState", json)?;
    Ok(ConfState {
        voters: state.voters.unwrap_or_default(),
        learners: state.learners.unwrap_or_default(),
        voters_outgoing: state.voters_outgoing.unwrap_or_default(),
        learners_next: state.learners_next.unwrap_or_default(),
        auto_leave: state.auto_leave,
    })
}
