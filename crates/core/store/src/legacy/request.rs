//! A request of the v2 API, as etcd up to 3.5 writes it to the log.

/// The fields of `etcdserverpb.Request` that matter here. Paths and values need not be UTF-8.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Request {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) path: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) value: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub(crate) is_dir: bool,
    #[prost(bytes = "vec", tag = "6")]
    pub(crate) previous_value: Vec<u8>,
    #[prost(uint64, tag = "7")]
    pub(crate) previous_index: u64,
    #[prost(bool, optional, tag = "8")]
    pub(crate) must_exist: Option<bool>,
    /// In nanoseconds since 1970, or 0.
    #[prost(int64, tag = "9")]
    pub(crate) expiration: i64,
    #[prost(bool, tag = "12")]
    pub(crate) is_recursive: bool,
    /// The leader's clock in a `SYNC` request.
    #[prost(int64, tag = "15")]
    pub(crate) time: i64,
    #[prost(bool, tag = "17")]
    pub(crate) is_refresh: bool,
}
