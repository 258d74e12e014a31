//! Sends the same random requests to etcd 3.7 and to Quorate. Responses, errors and auth revisions must be equal.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use bytes::{Buf, Bytes};
use fastrand::Rng;
use prost::Message;
use proto::etcdserverpb::*;
use proto::methods::{METHODS, path};

use super::grammar::{Grammar, ROLES, Step, USERS};
use crate::permissions::model::{NOT_ADMIN, OLD_REVISION};
use crate::permissions::requests::*;
use crate::permissions::server::{Credential, Outcome, Server, send};

/// Even seeds use simple tokens, and odd seeds JWT.
const SEEDS: Range<u64> = 0..2;
const STEPS: usize = 1000;
/// How many calls before a difference are printed.
const CALLS_SHOWN: usize = 30;

const AUTH_SERVICE: &str = "/etcdserverpb.Auth/";
const ANONYMOUS: [Credential; 2] = [Credential::None, Credential::None];

#[tokio::test]
async fn random_requests_are_answered_as_by_etcd() {
    let etcd = testkit::etcd_3_7("etcd");
    let mut succeeded = BTreeSet::new();
    for seed in seeds() {
        let mut pair = Pair::start(&etcd, seed).await;
        let mut grammar = Grammar(Rng::with_seed(seed));
        for step in opening().into_iter().chain((0..STEPS).map(|_| grammar.step())) {
            pair.step(step).await;
        }
        succeeded.append(&mut pair.succeeded);
    }
    for method in METHODS.iter().filter(|method| method.path.starts_with(AUTH_SERVICE)) {
        assert!(succeeded.contains(method.path), "{} has never succeeded", method.name);
    }
}

fn seeds() -> Range<u64> {
    let Ok(seeds) = std::env::var("QUORATE_AUTH_SEEDS") else { return SEEDS };
    let (first, end) = seeds.split_once("..").expect("QUORATE_AUTH_SEEDS has the form FIRST..END");
    first.parse().expect("a seed")..end.parse().expect("a seed")
}

/// Tries to enable authentication without root and without its role, and creates the usual users.
fn opening() -> Vec<Step> {
    let add = |user| Step::setting_password(user_add(user), user, Some(PASSWORD));
    let mut steps = vec![Step::as_root(auth_enable()), add("root")];
    steps.extend([auth_enable(), user_grant_role("root", "root")].map(Step::as_root));
    for (user, role) in USERS.into_iter().zip(ROLES) {
        steps.extend([add(user), Step::as_root(role_add(role)), Step::as_root(user_grant_role(user, role))]);
    }
    steps
}

/// Both servers, and what their users know. In each array, etcd comes first.
struct Pair {
    seed: u64,
    uses_jwt: bool,
    servers: [Server; 2],
    /// Whether authentication is on, and the auth revision.
    status: (bool, u64),
    passwords: BTreeMap<&'static str, String>,
    tokens: BTreeMap<&'static str, [Credential; 2]>,
    /// The users whose tokens are not outdated.
    logged_in: BTreeSet<&'static str>,
    succeeded: BTreeSet<&'static str>,
    history: Vec<String>,
}

impl Pair {
    async fn start(etcd: &Path, seed: u64) -> Pair {
        let uses_jwt = seed % 2 == 1;
        let servers = tokio::join!(
            Server::start(etcd.into(), uses_jwt, &[]),
            Server::start(testkit::our_program(), uses_jwt, &[])
        );
        Pair {
            seed,
            uses_jwt,
            status: servers.0.auth_status().await,
            servers: servers.into(),
            passwords: BTreeMap::new(),
            tokens: BTreeMap::new(),
            logged_in: BTreeSet::new(),
            succeeded: BTreeSet::new(),
            history: Vec::new(),
        }
    }

    async fn step(&mut self, Step { caller, renews_token, call, password }: Step) {
        if let Some(user) = caller.filter(|user| renews_token && self.status.0 && !self.logged_in.contains(user)) {
            self.log_in(user).await;
        }
        let has_succeeded = self.compare(caller, &call).await.is_some();
        if let Some((user, password)) = password
            && has_succeeded
        {
            match password {
                Some(password) => self.passwords.insert(user, password),
                None => self.passwords.remove(user),
            };
            self.logged_in.remove(user);
            if self.uses_jwt {
                // Only etcd would still accept the token, and the states would differ.
                self.tokens.remove(user);
            }
        }
        if call.path.starts_with(AUTH_SERVICE) {
            let (etcd, ours) = tokio::join!(self.servers[0].auth_status(), self.servers[1].auth_status());
            assert_eq!(etcd, ours, "the auth status differs: {}", self.context());
            if !etcd.0 || (self.uses_jwt && etcd != self.status) {
                self.logged_in.clear();
            }
            self.status = etcd;
        }
    }

    async fn log_in(&mut self, user: &'static str) {
        let Some(password) = self.passwords.get(user) else { return };
        let Some(responses) = self.compare(Some(user), &authenticate(user, password)).await else {
            // A user who was added without a password never gets one.
            self.passwords.remove(user);
            return;
        };
        let token = |response| Credential::Token(decode::<AuthenticateResponse>(response).token);
        self.tokens.insert(user, responses.map(token));
        self.logged_in.insert(user);
    }

    /// Sends a call to both servers. Returns the responses if it succeeds.
    async fn compare(&mut self, caller: Option<&str>, call: &Call) -> Option<[Bytes; 2]> {
        let credentials = caller.and_then(|user| self.tokens.get(user)).cloned().unwrap_or(ANONYMOUS);
        let to = |side: usize| send(self.servers[side].channel(call), call, &credentials[side]);
        let (etcd, ours) = tokio::join!(to(0), to(1));
        let [expected, found] = [&etcd, &ours].map(|outcome| outcome.clone().map(|body| describe(call.path, body)));
        self.history.push(format!("{caller:?}: {call}\n  {expected:?}"));
        if is_known_difference(call, &etcd, &ours) {
            return None;
        }
        assert_eq!(expected, found, "etcd (left) and Quorate differ: {}", self.context());
        let responses = [etcd.ok()?, ours.ok()?];
        self.succeeded.insert(call.path);
        Some(responses)
    }

    fn context(&self) -> String {
        let recent = &self.history[self.history.len().saturating_sub(CALLS_SHOWN)..];
        format!("QUORATE_AUTH_SEEDS={}..{}, after\n{}", self.seed, self.seed + 1, recent.join("\n"))
    }
}

/// docs/internals/differences.md lists these. Neither changes the state.
fn is_known_difference(call: &Call, etcd: &Outcome, ours: &Outcome) -> bool {
    match (call.path, etcd, ours) {
        (path::TXN, Err((_, etcd)), Ok(_)) => etcd == OLD_REVISION.1 && has_no_key(&decode(call.request.clone())),
        // etcd hashes the password before it checks the caller.
        (path::USER_ADD | path::USER_CHANGE_PASSWORD, Err((_, etcd)), Err((code, ours))) => {
            etcd == "bcrypt: password length exceeds 72 bytes" && NOT_ADMIN.contains(&(*code, ours))
        }
        _ => false,
    }
}

fn has_no_key(txn: &TxnRequest) -> bool {
    let is_empty = |operation: &RequestOp| match &operation.request {
        Some(request_op::Request::RequestTxn(nested)) => has_no_key(nested),
        _ => false,
    };
    txn.compare.is_empty() && txn.success.iter().chain(&txn.failure).all(is_empty)
}

fn decode<R: Message + Default>(message: Bytes) -> R {
    R::decode(message).expect("a valid message")
}

/// Describes a response without ids, terms, tokens, remaining times and unspecified orders.
fn describe(rpc: &str, mut response: Bytes) -> String {
    const HEADER_TAG: u8 = 0x0a;
    assert_eq!(response.get_u8(), HEADER_TAG, "a response of {rpc} begins with its header");
    let revision = ResponseHeader::decode_length_delimited(&mut response).expect("a header").revision;
    let rest = match rpc {
        path::AUTHENTICATE => format!("has a token: {}", !response.is_empty()),
        // A watch reports the revision up to which events are sent, which may lag.
        path::WATCH => return format!("{:?}", decode::<WatchResponse>(response)),
        path::LEASE_TIME_TO_LIVE => {
            let mut lease: LeaseTimeToLiveResponse = decode(response);
            lease.ttl = lease.ttl.signum();
            lease.keys.sort();
            format!("{lease:?}")
        }
        path::LEASE_LEASES => {
            let mut leases = decode::<LeaseLeasesResponse>(response).leases;
            leases.sort_by_key(|lease| lease.id);
            format!("{leases:?}")
        }
        // etcd lists the users last whose changes it has not yet committed to its database.
        path::USER_LIST => format!("{:?}", BTreeSet::from_iter(decode::<AuthUserListResponse>(response).users)),
        path::TXN => format!("{:?}", decode::<TxnResponse>(response)),
        path::ROLE_GET => format!("{:?}", decode::<AuthRoleGetResponse>(response).perm),
        _ => format!("{response:?}"),
    };
    format!("{rest} at revision {revision}")
}
