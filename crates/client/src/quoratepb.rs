//! Sizes, health and activity. Only Quorate has this service.
//!
//! Programs write these messages as literals, so they must never get more fields. Those that have more in
//! [`quorate_client::quoratepb`] are declared here, with the messages that contain them.

#![expect(missing_docs, reason = "the messages of the same name in `quorate_client` document the fields")]

use std::collections::BTreeMap;

use prost::Message;
use quorate_client::etcdserverpb::{AlarmMember, ResponseHeader};
pub use quorate_client::quoratepb::*;
use quorate_client::{Bytes, quoratepb as new};

/// The newer fields are dropped.
impl From<new::SurveyResponse> for SurveyResponse {
    fn from(response: new::SurveyResponse) -> Self {
        Self::decode(Bytes::from(response.encode_to_vec())).expect("fields keep their numbers and types")
    }
}

/// See [`quorate_client::quoratepb::ReportBackupRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct ReportBackupRequest {
    #[prost(bool, tag = "1")]
    pub is_restorable: bool,
    #[prost(uint64, tag = "2")]
    pub age_seconds: u64,
}

/// See [`quorate_client::quoratepb::SurveyRequest`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct SurveyRequest {
    #[prost(bool, tag = "1")]
    pub local: bool,
    #[prost(bytes = "bytes", tag = "2")]
    pub cursor: Bytes,
    #[prost(string, tag = "3")]
    pub name: String,
    #[prost(string, tag = "4")]
    pub password: String,
}

/// See [`quorate_client::quoratepb::PeerRequest`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct PeerRequest {
    #[prost(message, optional, tag = "1")]
    pub activity: Option<ActivityRequest>,
    #[prost(string, tag = "2")]
    pub user: String,
}

/// See [`quorate_client::quoratepb::SurveyResponse`].
#[derive(Clone, PartialEq, Message)]
pub struct SurveyResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<MemberSurvey>,
    #[prost(message, optional, tag = "3")]
    pub diagnosis: Option<Diagnosis>,
    #[prost(bytes = "bytes", tag = "4")]
    pub cursor: Bytes,
    #[prost(string, tag = "5")]
    pub user: String,
}

/// See [`quorate_client::quoratepb::MemberSurvey`].
#[derive(Clone, PartialEq, Message)]
pub struct MemberSurvey {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub client_urls: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
    #[prost(message, optional, tag = "6")]
    pub observation: Option<Observation>,
    #[prost(string, tag = "7")]
    pub error: String,
    #[prost(enumeration = "member_survey::State", tag = "8")]
    pub state: i32,
    #[prost(uint64, tag = "9")]
    pub lag: u64,
    #[prost(message, optional, tag = "10")]
    pub rates: Option<Rates>,
}

/// See [`quorate_client::quoratepb::Observation`].
#[derive(Clone, PartialEq, Message)]
pub struct Observation {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub program: String,
    #[prost(string, tag = "3")]
    pub version: String,
    #[prost(bool, tag = "4")]
    pub has_leader: bool,
    #[prost(bool, tag = "5")]
    pub is_leader: bool,
    #[prost(uint64, tag = "6")]
    pub term: u64,
    #[prost(uint64, tag = "7")]
    pub committed: u64,
    #[prost(uint64, tag = "8")]
    pub applied: u64,
    #[prost(int64, tag = "9")]
    pub revision: i64,
    #[prost(int64, tag = "10")]
    pub compacted: i64,
    #[prost(uint64, tag = "11")]
    pub keys: u64,
    #[prost(uint64, tag = "12")]
    pub watchers: u64,
    #[prost(uint64, tag = "13")]
    pub size_bytes: u64,
    #[prost(uint64, tag = "14")]
    pub size_in_use_bytes: u64,
    #[prost(uint64, tag = "15")]
    pub quota_bytes: u64,
    #[prost(message, repeated, tag = "16")]
    pub alarms: Vec<AlarmMember>,
    #[prost(bool, tag = "17")]
    pub is_disk_full: bool,
    #[prost(btree_map = "uint64, bool", tag = "18")]
    pub links: BTreeMap<u64, bool>,
    #[prost(message, repeated, tag = "19")]
    pub certificates: Vec<Certificate>,
    #[prost(double, tag = "20")]
    pub clock_offset: f64,
    #[prost(double, tag = "21")]
    pub clock_error: f64,
    #[prost(double, tag = "22")]
    pub compacted_at: f64,
    #[prost(bool, tag = "23")]
    pub has_auto_compaction: bool,
    #[prost(message, optional, tag = "24")]
    pub counters: Option<Counters>,
    #[prost(message, optional, tag = "25")]
    pub earlier: Option<Counters>,
    #[prost(string, tag = "26")]
    pub metrics_error: String,
    #[prost(uint64, tag = "27")]
    pub leader: u64,
    #[prost(uint64, tag = "28")]
    pub pending: u64,
    #[prost(string, tag = "29")]
    pub stall: String,
    #[prost(btree_map = "uint64, string", tag = "30")]
    pub tls_errors: BTreeMap<u64, String>,
    #[prost(btree_map = "uint64, message", tag = "31")]
    pub comparisons: BTreeMap<u64, KeyComparison>,
    #[prost(btree_map = "uint64, string", tag = "32")]
    pub rejections: BTreeMap<u64, String>,
    #[prost(message, repeated, tag = "33")]
    pub repairs: Vec<Repair>,
    #[prost(uint64, tag = "34")]
    pub recorded_repairs: u64,
    #[prost(message, optional, tag = "35")]
    pub setup: Option<Setup>,
    #[prost(message, optional, tag = "36")]
    pub backups: Option<Backups>,
    #[prost(bool, tag = "37")]
    pub is_rotating: bool,
}
