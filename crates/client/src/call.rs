//! The client and its unary calls.

use std::time::{Duration, SystemTime};

use quorate_client::authpb::Permission;
use quorate_client::{self as new, Bytes, etcdserverpb as pb};

use crate::config::{Config, Credentials, Tls};
use crate::error::{Result, Trouble};
use crate::forward::forward;
use crate::quoratepb;

forward! {
    /// See [`quorate_client::Client`]. The two convert into each other with `From`.
    #[derive(Clone)]
    pub struct Client(new::Client);
}

impl From<Client> for new::Client {
    fn from(client: Client) -> Self {
        client.0
    }
}

impl Client {
    /// See [`quorate_client::Client::new`].
    pub fn new(config: Config) -> Result<Self> {
        new::Client::new(config.into()).map(Self).map_err(Into::into)
    }

    /// See [`quorate_client::Client::at`].
    pub fn at(&self, endpoint: &str) -> Result<Self> {
        self.0.at(endpoint).map(Self).map_err(Into::into)
    }

    /// See [`quorate_client::Client::to`].
    pub fn to<I>(&self, endpoints: I) -> Result<Self>
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.0.to(endpoints).map(Self).map_err(Into::into)
    }

    /// See [`quorate_client::Client::to_members`].
    pub fn to_members(&self, endpoints: impl IntoIterator<Item: Into<String>>) -> Result<Self> {
        self.0.to_members(endpoints).map(Self).map_err(Into::into)
    }

    /// A client with the same settings for another cluster, with different TLS settings and credentials.
    pub fn elsewhere(&self, endpoints: Vec<String>, tls: Option<Tls>, user: Option<Credentials>) -> Result<Self> {
        self.0.elsewhere(endpoints, tls.map(Into::into), user.map(Into::into)).map(Self).map_err(Into::into)
    }

    /// A client with the same settings and its own connections, which sends no password and no token.
    pub fn without_credentials(&self) -> Result<Self> {
        self.0.without_credentials().map(Self).map_err(Into::into)
    }

    /// See [`quorate_client::Client::troubles`].
    pub fn troubles(&self) -> Vec<Trouble> {
        self.0.troubles().into_iter().map(Into::into).collect()
    }
}

forward! { Client, Self;
    fn with_timeout(timeout: Option<Duration>) -> Self;
    fn with_require_leader() -> Self;
    fn with_watch_batches() -> Self;
    fn with_resumed_watches() -> Self;
}

forward! { Client, &Self;
    fn connections_made() -> usize;
    fn is_connected() -> bool;
    fn endpoints() -> &[String];
}

forward! { Client, &Self;
    async fn range(request: pb::RangeRequest) -> Result<pb::RangeResponse>;
    async fn range_stream(request: pb::RangeRequest) -> Result<pb::RangeResponse>;
    async fn put(request: pb::PutRequest) -> Result<pb::PutResponse>;
    async fn delete(request: pb::DeleteRangeRequest) -> Result<pb::DeleteRangeResponse>;
    async fn txn(request: pb::TxnRequest) -> Result<pb::TxnResponse>;
    async fn compact(request: pb::CompactionRequest) -> Result<pb::CompactionResponse>;

    async fn lease_grant(request: pb::LeaseGrantRequest) -> Result<pb::LeaseGrantResponse>;
    async fn lease_revoke(id: i64) -> Result<pb::LeaseRevokeResponse>;
    async fn lease_time_to_live(request: pb::LeaseTimeToLiveRequest) -> Result<pb::LeaseTimeToLiveResponse>;
    async fn lease_list() -> Result<pb::LeaseLeasesResponse>;
    async fn lease_keep_alive_once(id: i64) -> Result<pb::LeaseKeepAliveResponse>;

    async fn member_list(request: pb::MemberListRequest) -> Result<pb::MemberListResponse>;
    async fn member_add(peer_urls: Vec<String>) -> Result<pb::MemberAddResponse>;
    async fn member_add_as_learner(peer_urls: Vec<String>) -> Result<pb::MemberAddResponse>;
    async fn member_remove(id: u64) -> Result<pb::MemberRemoveResponse>;
    async fn member_update(id: u64, peer_urls: Vec<String>) -> Result<pb::MemberUpdateResponse>;
    async fn member_promote(id: u64) -> Result<pb::MemberPromoteResponse>;

    async fn status() -> Result<pb::StatusResponse>;
    async fn is_quorate() -> Result<bool>;
    async fn hash_kv(revision: i64) -> Result<pb::HashKvResponse>;
    async fn alarm_list() -> Result<pb::AlarmResponse>;
    async fn alarm(request: pb::AlarmRequest) -> Result<pb::AlarmResponse>;
    async fn move_leader(target: u64) -> Result<pb::MoveLeaderResponse>;
    async fn defragment() -> Result<pb::DefragmentResponse>;
    async fn downgrade_validate(version: &str) -> Result<pb::DowngradeResponse>;
    async fn downgrade_enable(version: &str) -> Result<pb::DowngradeResponse>;
    async fn downgrade_cancel() -> Result<pb::DowngradeResponse>;

    async fn auth_enable() -> Result<pb::AuthEnableResponse>;
    async fn auth_disable() -> Result<pb::AuthDisableResponse>;
    async fn auth_status() -> Result<pb::AuthStatusResponse>;
    async fn user_add(name: &str, password: &str) -> Result<pb::AuthUserAddResponse>;
    async fn user_add_without_password(name: &str) -> Result<pb::AuthUserAddResponse>;
    async fn user_get(name: &str) -> Result<pb::AuthUserGetResponse>;
    async fn user_list() -> Result<pb::AuthUserListResponse>;
    async fn user_delete(name: &str) -> Result<pb::AuthUserDeleteResponse>;
    async fn user_change_password(name: &str, password: &str) -> Result<pb::AuthUserChangePasswordResponse>;
    async fn user_grant_role(name: &str, role: &str) -> Result<pb::AuthUserGrantRoleResponse>;
    async fn user_revoke_role(name: &str, role: &str) -> Result<pb::AuthUserRevokeRoleResponse>;
    async fn role_add(role: &str) -> Result<pb::AuthRoleAddResponse>;
    async fn role_get(role: &str) -> Result<pb::AuthRoleGetResponse>;
    async fn role_list() -> Result<pb::AuthRoleListResponse>;
    async fn role_delete(role: &str) -> Result<pb::AuthRoleDeleteResponse>;
    async fn role_grant_permission(role: &str, permission: Permission) -> Result<pb::AuthRoleGrantPermissionResponse>;
    async fn role_revoke_permission(role: &str, key: Bytes, range_end: Bytes)
        -> Result<pb::AuthRoleRevokePermissionResponse>;

    async fn log_in() -> Result<()>;
    async fn authenticate(name: &str, password: &str) -> Result<pb::AuthenticateResponse>;

    async fn usage(request: quoratepb::UsageRequest) -> Result<quoratepb::UsageResponse>;
    async fn activity(request: quoratepb::ActivityRequest) -> Result<quoratepb::ActivityResponse>;

    async fn metrics() -> Result<String>;
    async fn metrics_page() -> Result<Page>;
    async fn version_page() -> Result<String>;
}

impl Client {
    /// See [`quorate_client::Client::survey`].
    pub async fn survey(&self, request: quoratepb::SurveyRequest) -> Result<quoratepb::SurveyResponse> {
        let quoratepb::SurveyRequest { local, cursor, name, password } = request;
        let request = new::quoratepb::SurveyRequest { local, cursor, name, password, ..Default::default() };
        self.0.survey(request).await.map(Into::into).map_err(Into::into)
    }

    /// Tells a member how recent a continuous backup is, for `etcdctl doctor --production`.
    pub async fn report_backup(
        &self,
        request: quoratepb::ReportBackupRequest,
    ) -> Result<quoratepb::ReportBackupResponse> {
        let quoratepb::ReportBackupRequest { is_restorable, age_seconds } = request;
        let request =
            quorate_client::quoratepb::ReportBackupRequest { is_restorable, age_seconds, ..Default::default() };
        self.0.report_backup(request).await.map_err(Into::into)
    }
}

/// A page, and what its response tells about the member.
#[derive(Clone, Debug)]
pub struct Page {
    /// The body.
    pub text: String,
    /// The member's clock, rounded down to a second.
    pub date: Option<SystemTime>,
    /// The subject of the member's certificate, and its expiry in seconds since 1970.
    pub certificate: Option<(String, i64)>,
}

impl From<new::internal::Page> for Page {
    fn from(page: new::internal::Page) -> Self {
        Self { text: page.text, date: page.date, certificate: page.certificate }
    }
}
