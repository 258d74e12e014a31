//! One member with an audit log.

use super::log::Log;
use crate::permissions::model::Span;
use crate::permissions::requests::*;
use crate::permissions::server::{Credential, Outcome, Server, send};
use proto::authpb::permission::Type;
use proto::etcdserverpb::AuthenticateResponse;
use proto::methods::path;
use serde_json::{Value, json};
use testkit::Member;

pub const DENIED: &str = "etcdserver: permission denied";

pub struct Audited {
    pub server: Server,
    pub log: Log,
    /// Sent with each call.
    pub credential: Credential,
}

impl Audited {
    pub async fn start(flags: &[&str]) -> Audited {
        let log = Log::new();
        // Those of `permissions::requests`.
        log.secrets.add_secret(PASSWORD);
        log.secrets.add_secret("value");
        let server = Server::start(testkit::our_program(), false, &[&[&*log.flag()], flags].concat()).await;
        Audited { server, log, credential: Credential::None }
    }

    /// Also enables authentication, with root and alice. She may read and write from `a` to `b`.
    pub async fn with_users(flags: &[&str]) -> Audited {
        let mut audited = Audited::start(flags).await;
        for call in [
            user_add("root"),
            user_grant_role("root", "root"),
            user_add("alice"),
            role_add("app"),
            role_grant_permission("app", Type::Readwrite.into(), &Span::new("a", "b")),
            user_grant_role("alice", "app"),
            auth_enable(),
        ] {
            audited.send(&call).await.expect("authentication is off");
        }
        audited.log.skip_to("Auth.AuthEnable").await;
        audited
    }

    pub fn member(&mut self) -> &mut Member {
        &mut self.server.cluster.members[0]
    }

    pub async fn send(&self, call: &Call) -> Outcome {
        send(self.server.channel(call), call, &self.credential).await
    }

    /// Sends a call that must succeed, and checks its line.
    pub async fn allowed(&mut self, call: Call, mut fields: Value) -> Value {
        self.server.expect::<()>(&call, &self.credential).await;
        fields["result"] = "ok".into();
        self.log.expect(fields).await
    }

    /// Sends a call that must be refused, and checks its line.
    pub async fn refused(&mut self, call: Call, mut fields: Value) -> Value {
        let outcome = self.send(&call).await;
        assert!(outcome.is_err() || call.path == path::WATCH, "{call} is allowed");
        fields["result"] = "refused".into();
        self.log.expect(fields).await
    }

    /// Later calls have this user. Returns the token.
    pub async fn log_in(&mut self, user: &str) -> String {
        let login: AuthenticateResponse = self.server.expect(&authenticate(user, PASSWORD), &Credential::None).await;
        self.log.expect(json!({"call": "Auth.Authenticate", "user": user, "result": "ok"})).await;
        self.log.secrets.add_token(&login.token);
        self.credential = Credential::Token(login.token.clone());
        login.token
    }

    /// See [`Log::finish`].
    pub async fn finish(mut self) {
        self.log.finish(&mut self.server.cluster.members[0]).await;
    }
}

pub fn put_call(key: &str) -> Call {
    Call::new(path::PUT, put(key, 0, false))
}

/// The field `keys` of a call with one key.
pub fn only(op: &str, key: &str) -> Value {
    json!([{"op": op, "key": key}])
}
