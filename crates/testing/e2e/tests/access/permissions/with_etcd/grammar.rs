//! Random requests. Names and keys come from short lists, so that duplicates, overlaps and adjacent ranges are common.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use fastrand::Rng;
use proto::authpb::UserAddOptions;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::path;

use crate::permissions::model::Span;
use crate::permissions::requests::*;

pub const USERS: [&str; 3] = ["ann", "bob", "eve"];
pub const ROLES: [&str; 3] = ["dev", "ops", "ann"];
const ODD_NAMES: [&str; 7] = ["", " ", "Root", "root\0", "a:b,c", "\"<ü>\\\n", "名前"];

/// In key order.
const KEYS: [&str; 8] = ["\0", "a", "a\0", "b", "b/", "b0", "c", "\u{10ffff}"];

/// bcrypt reads no more of a password.
const PASSWORD_BYTES_MAX: usize = 72;
const TXN_DEPTH_MAX: u32 = 3;

pub struct Step {
    /// `None` sends no token.
    pub caller: Option<&'static str>,
    /// Whether the caller replaces an outdated token first.
    pub renews_token: bool,
    pub call: Call,
    /// If the call succeeds, this user has this password, or can no longer log in.
    pub password: Option<(&'static str, Option<String>)>,
}

impl Step {
    pub fn as_root(call: Call) -> Step {
        Step { caller: Some("root"), renews_token: true, call, password: None }
    }

    pub fn setting_password(call: Call, user: &'static str, password: Option<&str>) -> Step {
        Step { password: Some((user, password.map(str::to_owned))), ..Step::as_root(call) }
    }
}

pub struct Grammar(pub Rng);

impl Grammar {
    pub fn step(&mut self) -> Step {
        let (mut step, root_percent) = match self.0.u32(..100) {
            0..8 => (self.account(), 85),
            8..50 => (Step::as_root(self.administration()), 80),
            50..85 => (Step::as_root(self.keys()), 5),
            _ => (Step::as_root(self.leases()), 5),
        };
        if !self.percent(root_percent) {
            step.caller = self.percent(92).then(|| self.name(&USERS));
        }
        step.renews_token = self.percent(85);
        step
    }

    fn percent(&mut self, chance: u32) -> bool {
        self.0.u32(..100) < chance
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.0.usize(..items.len())]
    }

    fn name(&mut self, usual: &[&'static str]) -> &'static str {
        match self.0.u32(..100) {
            0..10 => "root",
            10..25 => self.pick(&ODD_NAMES),
            _ => self.pick(usual),
        }
    }

    fn key(&mut self) -> &'static str {
        if self.percent(4) { "" } else { self.pick(&KEYS) }
    }

    fn span(&mut self) -> Span {
        let (one, other) = (self.key(), self.key());
        match self.0.u32(..10) {
            0..3 => Span::key(one),
            3 => Span::new(one, "\0"),
            4 => Span::new(one.max(other), one.min(other)),
            _ => Span::new(one.min(other), one.max(other)),
        }
    }

    fn password(&mut self) -> String {
        match self.0.u32(..6) {
            0 => "p".repeat(PASSWORD_BYTES_MAX),
            1 => "p".repeat(PASSWORD_BYTES_MAX + 1),
            2 => "pä ß:\0word".into(),
            _ => PASSWORD.into(),
        }
    }

    /// Root always has a password. Otherwise the rest of a sequence could only be refused.
    fn account(&mut self) -> Step {
        let (user, password) = (self.name(&USERS), self.password());
        match self.0.u32(..12) {
            0..2 => Step::setting_password(user_delete(user), user, None),
            2..4 => Step::setting_password(user_change_password(user, &password, ""), user, Some(&password)),
            4 => {
                let hash = bcrypt::hash_with_salt("hashed", 4, [7; 16]).expect("a valid cost").to_string();
                Step::setting_password(user_change_password(user, "", &STANDARD.encode(hash)), user, Some("hashed"))
            }
            5 if user != "root" => {
                let hash = self.pick(&["", "not base64", "bm8gaGFzaA=="]);
                Step::setting_password(user_change_password(user, "", hash), user, None)
            }
            _ => {
                let no_password = user != "root" && self.percent(15);
                let password = if self.percent(10) { "" } else { &password };
                let request = AuthUserAddRequest {
                    name: user.into(),
                    password: password.into(),
                    options: (no_password || self.0.bool()).then_some(UserAddOptions { no_password }),
                    hashed_password: self.pick(&["", "", "ignored"]).into(),
                };
                Step::setting_password(Call::new(path::USER_ADD, request), user, (!no_password).then_some(password))
            }
        }
    }

    fn administration(&mut self) -> Call {
        let (user, role, span) = (self.name(&USERS), self.name(&ROLES), self.span());
        match self.0.u32(..100) {
            0..7 => auth_enable(),
            7..9 => Call::new(path::AUTH_DISABLE, ()),
            9..11 => Call::new(path::AUTH_STATUS, ()),
            11..14 => authenticate(user, &self.password()),
            14..20 => user_get(user),
            20..23 => Call::new(path::USER_LIST, ()),
            23..33 => user_grant_role(user, role),
            33..35 => user_grant_role("root", "root"),
            35..39 => user_revoke_role(user, role),
            39..42 => user_revoke_role(user, "root"),
            42..50 => role_add(role),
            50..60 => role_get(role),
            60..63 => Call::new(path::ROLE_LIST, ()),
            63..66 => role_delete(role),
            66..78 => role_revoke_permission(role, &span),
            78 => {
                Call::new(path::ROLE_GRANT_PERMISSION, AuthRoleGrantPermissionRequest { name: role.into(), perm: None })
            }
            // The type 3 is undefined.
            _ => role_grant_permission(role, self.pick(&[0, 0, 1, 1, 2, 2, 2, 3]), &span),
        }
    }

    fn keys(&mut self) -> Call {
        match self.0.u32(..10) {
            0..3 => Call::new(path::RANGE, RangeRequest { serializable: self.0.bool(), ..range(&self.span()) }),
            3..6 => Call::new(path::PUT, self.put()),
            6 => Call::new(path::DELETE_RANGE, delete(&self.span(), self.0.bool())),
            7 => watch(&self.span(), 0),
            _ => Call::new(path::TXN, self.txn(1)),
        }
    }

    fn put(&mut self) -> PutRequest {
        put(self.key(), self.pick(&[0, 0, 1, 2, 3]), self.percent(30))
    }

    fn txn(&mut self, depth: u32) -> TxnRequest {
        TxnRequest {
            compare: self.0.bool().then(|| is_absent(&self.span())).into_iter().collect(),
            success: branch((0..self.0.u32(..3)).map(|_| self.operation(depth))),
            failure: branch((0..self.0.u32(..2)).map(|_| self.operation(depth))),
        }
    }

    fn operation(&mut self, depth: u32) -> Request {
        match self.0.u32(..4) {
            0 => Request::RequestPut(self.put()),
            1 => Request::RequestDeleteRange(delete(&self.span(), self.0.bool())),
            2 if depth < TXN_DEPTH_MAX => Request::RequestTxn(self.txn(depth + 1)),
            _ => Request::RequestRange(range(&self.span())),
        }
    }

    fn leases(&mut self) -> Call {
        let id = self.0.i64(1..=3);
        match self.0.u32(..9) {
            0..3 => lease_grant(id),
            3 => lease_revoke(id),
            4..6 => Call::new(path::LEASE_KEEP_ALIVE, LeaseKeepAliveRequest { id }),
            6..8 => Call::new(path::LEASE_TIME_TO_LIVE, LeaseTimeToLiveRequest { id, keys: self.percent(70) }),
            _ => Call::new(path::LEASE_LEASES, ()),
        }
    }
}
