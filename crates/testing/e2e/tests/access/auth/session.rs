//! Calls to one member with a fixed token. Unlike the client library, a session never logs in again.

use super::secrets::{Audit, VALUE, key, password};
use prost::Message;
use proto::authpb::{Permission, permission};
use proto::etcdserverpb::*;
use proto::methods::path;
use quorate_client::range::prefix_end;
use std::rc::Rc;
use testkit::{Member, get_request, grpc, put_request};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

/// The errors that tests expect.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Refusal {
    NoUser,
    InvalidToken,
    OldRevision,
    Denied,
    WrongPassword,
    Compacted,
}

impl Refusal {
    /// Panics on any other code or message.
    pub fn of(code: Code, message: &str) -> Refusal {
        match (code, message.strip_prefix("etcdserver: ").unwrap_or_default()) {
            (Code::InvalidArgument, "user name is empty") => Refusal::NoUser,
            (Code::Unauthenticated, "invalid auth token") => Refusal::InvalidToken,
            (Code::InvalidArgument, "revision of auth store is old") => Refusal::OldRevision,
            (Code::PermissionDenied, "permission denied") => Refusal::Denied,
            (Code::InvalidArgument, "authentication failed, invalid user ID or password") => Refusal::WrongPassword,
            (Code::OutOfRange, "mvcc: required revision has been compacted") => Refusal::Compacted,
            _ => panic!("unexpected error: {code:?} {message}"),
        }
    }
}

pub fn put(name: &str) -> PutRequest {
    put_request(key(name), VALUE)
}

pub fn range(name: &str) -> RangeRequest {
    get_request(key(name))
}

/// The permission to read and write all keys with this prefix.
pub fn read_write(prefix: &str) -> Permission {
    let key = key(prefix);
    let range_end = prefix_end(key.as_bytes());
    Permission { perm_type: permission::Type::Readwrite.into(), key: key.into(), range_end }
}

/// Whether the member is not listening yet, or the call met an election.
fn is_temporary(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded)
        || std::error::Error::source(status).is_some()
        || ["raft proposal dropped", "context deadline exceeded"].contains(&status.message())
}

pub struct Session {
    channel: Channel,
    token: Option<String>,
    audit: Rc<Audit>,
    is_etcd: bool,
}

impl Session {
    pub fn new(member: &Member, token: Option<&str>, audit: Rc<Audit>) -> Session {
        let is_etcd = member.program != testkit::our_program();
        Session { channel: grpc::channel(member), token: token.map(str::to_owned), audit, is_etcd }
    }

    pub fn token(&self) -> &str {
        self.token.as_deref().expect("the session has a token")
    }

    /// Sends a request once.
    pub async fn send<R>(&self, path: &'static str, message: impl Message + 'static) -> Result<R, Status>
    where
        R: Message + Default + 'static,
    {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse().expect("a token is ASCII"));
        }
        grpc::request(&self.channel, path, request)
            .await
            .inspect_err(|status| self.audit.add_text(path, status.message()))
    }

    /// Sends a request, and repeats it after temporary errors.
    pub async fn call<R>(&self, path: &'static str, message: impl Message + Clone + 'static) -> Result<R, Refusal>
    where
        R: Message + Default + 'static,
    {
        let attempt = async || match self.send(path, message.clone()).await {
            Err(status) if is_temporary(&status) => None,
            result => Some(result.map_err(|status| Refusal::of(status.code(), status.message()))),
        };
        testkit::until(&format!("{path} is answered"), attempt).await
    }

    /// Makes a change that must succeed. A repeated request may find that an earlier attempt took effect.
    pub async fn change(&self, path: &'static str, message: impl Message + Clone + 'static) {
        let mut is_repeated = false;
        let attempt = async || match self.send(path, message.clone()).await {
            Ok(()) => Some(()),
            Err(status) if is_temporary(&status) => {
                is_repeated = true;
                None
            }
            Err(status) if is_repeated && status.code() == Code::FailedPrecondition => Some(()),
            Err(status) => panic!("{path}: {status}"),
        };
        testkit::until(&format!("{path} is answered"), attempt).await;
    }

    pub async fn authenticate(&self, user: &str, password: &str) -> Result<String, Refusal> {
        let request = AuthenticateRequest { name: user.into(), password: password.into() };
        let response: AuthenticateResponse = self.call(path::AUTHENTICATE, request).await?;
        self.audit.add_token(&response.token);
        Ok(response.token)
    }

    /// The request is linearizable, so the member has applied all earlier entries when it responds.
    pub async fn auth_status(&self) -> AuthStatusResponse {
        self.call(path::AUTH_STATUS, AuthStatusRequest {}).await.expect("anyone may ask")
    }

    pub async fn put(&self, name: &str) -> Result<(), Refusal> {
        self.call(path::PUT, put(name)).await
    }

    /// Whether the key exists.
    pub async fn has(&self, name: &str) -> Result<bool, Refusal> {
        let response: RangeResponse = self.call(path::RANGE, range(name)).await?;
        Ok(response.kvs.first().is_some_and(|kv| kv.value == VALUE))
    }

    pub async fn grant_lease(&self, ttl: i64) -> i64 {
        let granted = self.call::<LeaseGrantResponse>(path::LEASE_GRANT, LeaseGrantRequest { id: 0, ttl }).await;
        granted.expect("a lease").id
    }

    /// Adds a user and a role with this name. The role may read and write below `name/`.
    pub async fn add_account(&self, name: &str) {
        self.add_user(name).await;
        self.change(path::ROLE_ADD, AuthRoleAddRequest { name: name.into() }).await;
        self.grant(name, &format!("{name}/")).await;
        self.grant_role(name, name).await;
    }

    pub async fn add_user(&self, name: &str) {
        let request = AuthUserAddRequest { name: name.into(), password: password(name), ..Default::default() };
        self.change(path::USER_ADD, request).await;
    }

    pub async fn delete_user(&self, name: &str) {
        self.change(path::USER_DELETE, AuthUserDeleteRequest { name: name.into() }).await;
    }

    pub async fn set_password(&self, name: &str, password: &str) {
        let request =
            AuthUserChangePasswordRequest { name: name.into(), password: password.into(), ..Default::default() };
        self.change(path::USER_CHANGE_PASSWORD, request).await;
    }

    pub async fn grant_role(&self, user: &str, role: &str) {
        self.change(path::USER_GRANT_ROLE, AuthUserGrantRoleRequest { user: user.into(), role: role.into() }).await;
    }

    pub async fn revoke_role(&self, user: &str, role: &str) {
        self.change(path::USER_REVOKE_ROLE, AuthUserRevokeRoleRequest { name: user.into(), role: role.into() }).await;
    }

    pub async fn delete_role(&self, role: &str) {
        self.change(path::ROLE_DELETE, AuthRoleDeleteRequest { role: role.into() }).await;
    }

    pub async fn grant(&self, role: &str, prefix: &str) {
        let request = AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(read_write(prefix)) };
        self.change(path::ROLE_GRANT_PERMISSION, request).await;
    }

    pub async fn revoke(&self, role: &str, prefix: &str) {
        let Permission { key, range_end, .. } = read_write(prefix);
        let request = AuthRoleRevokePermissionRequest { role: role.into(), key, range_end };
        self.change(path::ROLE_REVOKE_PERMISSION, request).await;
    }

    pub async fn enable(&self) {
        // If an attempt timed out but took effect, the next one needs a token.
        let result = self.call(path::AUTH_ENABLE, AuthEnableRequest {}).await;
        assert!(matches!(result, Ok(()) | Err(Refusal::NoUser)), "{result:?}");
        assert!(self.auth_status().await.enabled);
    }

    pub async fn disable(&self) {
        self.change(path::AUTH_DISABLE, AuthDisableRequest {}).await;
    }

    /// The member's users, roles, auth revision and hash of keys, as lines. Needs the role root.
    pub async fn state(&self) -> Result<Vec<String>, Refusal> {
        let status = self.auth_status().await;
        let mut lines = vec![format!("enabled {} at auth revision {}", status.enabled, status.auth_revision)];
        let mut users = self.call::<AuthUserListResponse>(path::USER_LIST, AuthUserListRequest {}).await?.users;
        if self.is_etcd {
            // Its order depends on which changes it has committed to its database.
            users.sort();
        }
        for name in users {
            let user: AuthUserGetResponse =
                self.call(path::USER_GET, AuthUserGetRequest { name: name.clone() }).await?;
            lines.push(format!("user {name}: {:?}", user.roles));
        }
        for name in self.call::<AuthRoleListResponse>(path::ROLE_LIST, AuthRoleListRequest {}).await?.roles {
            let role: AuthRoleGetResponse =
                self.call(path::ROLE_GET, AuthRoleGetRequest { role: name.clone() }).await?;
            lines.push(format!("role {name}: {:?}", role.perm));
        }
        let hash: HashKvResponse = self.call(path::HASH_KV, HashKvRequest { revision: 0 }).await?;
        lines.push(format!("hash {} at revision {}", hash.hash, hash.header.expect("a header").revision));
        let alarms: AlarmResponse = self.call(path::ALARM, AlarmRequest::default()).await?;
        assert_eq!(alarms.alarms, []);
        Ok(lines)
    }
}
