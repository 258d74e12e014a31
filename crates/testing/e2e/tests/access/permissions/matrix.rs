//! Sends each case as each identity. Such a pair is a cell, and the model predicts its outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use futures_util::future::join_all;
use prost::Message;
use proto::etcdserverpb::WatchResponse;
use proto::methods::path;
use serde_json::json;
use tonic::Code;

use super::cases::{self, Case};
use super::model::{Identity, Refusal};
use super::requests::Call;
use super::server::{Credential, Outcome, Server, send};
use super::{fixture, identities};
use crate::audit::log::Log;

/// The permitted cells of a case of these RPCs do not affect each other, and are sent at once.
const CONCURRENT: [&str; 6] = [path::RANGE, path::RANGE_STREAM, path::PUT, path::DELETE_RANGE, path::TXN, path::WATCH];

/// How many wrong cells of each RPC are printed.
const WRONG_CELLS_SHOWN: usize = 3;

#[tokio::test]
async fn every_cell_agrees_with_the_model() {
    let (mut matrix, cases) = Matrix::start(testkit::our_program(), &[]).await;
    let cases: Vec<&Case> = cases.iter().flatten().collect();
    let distinct: BTreeSet<_> = cases.iter().map(|case| (case.call.path, &case.call.request[..])).collect();
    assert_eq!(distinct.len(), cases.len(), "a case is repeated");

    matrix.run(&cases).await;

    assert!(matrix.refused >= 15_000, "only {} cells are refused", matrix.refused);
    assert!(matrix.permitted >= 5_000, "only {} cells are permitted", matrix.permitted);
}

#[tokio::test]
async fn each_refused_cell_of_a_sample_has_one_line_in_the_audit_log() {
    let mut log = Log::new();
    let (mut matrix, cases) = Matrix::start(testkit::our_program(), &[&log.flag()]).await;
    log.skip_to("Auth.AuthEnable").await;
    for case in cases.iter().flat_map(|of_rpc| of_rpc.iter().step_by(of_rpc.len().div_ceil(3))) {
        let call = case.call.path.rsplit('.').next().expect("a service").replace('/', ".");
        let callers = matrix.callers(case, false);
        matrix.check(case, &callers).await;
        for _ in callers {
            log.expect(json!({"call": call, "result": "refused"})).await;
        }
    }
    matrix.assert_no_wrong_cells();
    assert!(matrix.refused >= 1_000, "only {} cells are refused", matrix.refused);
    log.finish(&mut matrix.server.cluster.members[0]).await;
}

struct Matrix {
    server: Server,
    identities: Vec<Identity>,
    /// In the order of `identities`.
    credentials: Vec<Credential>,
    root: Credential,
    refused: usize,
    permitted: usize,
    /// The cells that contradict the model, by RPC.
    wrong: BTreeMap<&'static str, Vec<String>>,
}

impl Matrix {
    async fn start(program: PathBuf, flags: &[&str]) -> (Matrix, Vec<Vec<Case>>) {
        let server = Server::start(program, true, flags).await;
        let cases = cases::by_rpc(server.cluster.id(0).await, &server.cluster.members[0].peer_url());
        let identities = identities::all();
        fixture::create(&server, &identities).await;
        let (credentials, root, wrong) = (Vec::new(), Credential::None, BTreeMap::new());
        let mut matrix = Matrix { server, identities, credentials, root, refused: 0, permitted: 0, wrong };
        matrix.sign_tokens().await;
        (matrix, cases)
    }

    async fn sign_tokens(&mut self) {
        let (_, revision) = self.server.auth_status().await;
        self.credentials = self.identities.iter().map(|identity| identities::credential(identity, revision)).collect();
        self.root = identities::credential(&identities::root(), revision);
    }

    /// All refused cells come first, because together they must leave the state as it is.
    async fn run(&mut self, cases: &[&Case]) {
        let before = fixture::state(&self.server, &self.root).await;
        for case in cases {
            self.check(case, &self.callers(case, false)).await;
        }
        self.assert_no_wrong_cells();
        assert_eq!(fixture::state(&self.server, &self.root).await, before, "a refused request has had an effect");

        for case in cases {
            let callers = self.callers(case, true);
            let at_once = if CONCURRENT.contains(&case.call.path) { callers.len() } else { 1 };
            for callers in callers.chunks(at_once) {
                self.check(case, callers).await;
                self.restore(case).await;
            }
        }
        self.assert_no_wrong_cells();
        println!("{} cases: {} cells refused, {} permitted", cases.len(), self.refused, self.permitted);
    }

    /// The indexes of the identities that the model permits, or of those that it refuses.
    fn callers(&self, case: &Case, are_permitted: bool) -> Vec<usize> {
        let is_selected = |&caller: &usize| self.identities[caller].may(&case.needs).is_ok() == are_permitted;
        (0..self.identities.len()).filter(is_selected).collect()
    }

    async fn check(&mut self, case: &Case, callers: &[usize]) {
        let call = &case.call;
        let channel = self.server.channel(call);
        let calls = callers.iter().map(|&caller| send(channel.clone(), call, &self.credentials[caller]));
        for (&caller, outcome) in callers.iter().zip(join_all(calls).await) {
            let identity = &self.identities[caller];
            let expected = identity.may(&case.needs).err().map(|refusal| reported(call, refusal));
            let found = error_of(call, outcome);
            let agrees = if expected.is_some() {
                self.refused += 1;
                found == expected
            } else {
                self.permitted += 1;
                found.as_ref().is_none_or(|(_, message)| case.later_error == Some(message))
            };
            if !agrees {
                let Identity { user, token, .. } = identity;
                let cell = format!("{user:?} ({token:?}): {call}\n  expected error {expected:?}, found {found:?}");
                self.wrong.entry(call.path).or_default().push(cell);
            }
        }
    }

    async fn restore(&mut self, case: &Case) {
        if let Some(undo) = &case.undo {
            // Each change of users or roles outdates the tokens.
            let is_auth = undo.path.starts_with("/etcdserverpb.Auth/");
            if is_auth {
                self.sign_tokens().await;
            }
            self.server.expect::<()>(undo, &self.root).await;
            if is_auth {
                self.sign_tokens().await;
            }
        }
        if case.may_write_keys() {
            for call in fixture::reset_keys() {
                self.server.expect::<()>(&call, &self.root).await;
            }
        }
    }

    fn assert_no_wrong_cells(&self) {
        for (rpc, cells) in &self.wrong {
            println!("{} wrong cells of {rpc}", cells.len());
            cells.iter().take(WRONG_CELLS_SHOWN).for_each(|cell| println!("{cell}"));
        }
        assert!(self.wrong.is_empty(), "the server contradicts the model");
    }
}

/// The form in which this RPC reports a refusal.
fn reported(call: &Call, (code, message): Refusal) -> (Code, String) {
    match call.path {
        path::WATCH => (Code::Ok, format!("rpc error: code = {code:?} desc = {message}")),
        // The stream ends without a response.
        path::ELECTION_OBSERVE => (Code::Ok, String::new()),
        // etcd serves these through its client library, whose errors have no status code.
        rpc if rpc.starts_with("/v3lockpb") || rpc.starts_with("/v3electionpb") => (Code::Unknown, message.into()),
        _ => (code, message.into()),
    }
}

/// A watch reports its error in a response.
fn error_of(call: &Call, outcome: Outcome) -> Option<(Code, String)> {
    match outcome {
        Ok(response) if call.path == path::WATCH => {
            let response = WatchResponse::decode(response).expect("a valid response");
            assert!(response.created && response.events.is_empty(), "{call}: {response:?}");
            response.canceled.then_some((Code::Ok, response.cancel_reason))
        }
        outcome => outcome.err(),
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use crate::permissions::model::Token;

    /// The sample has every pair of RPC and identity, except for the services that etcd lacks.
    #[tokio::test]
    async fn etcd_agrees_with_the_model() {
        let program = testkit::etcd_3_7("etcd");
        // The step is prime, so that it does not select the same form of each request.
        let step = if std::env::var_os("QUORATE_ALL_CELLS").is_some() { 1 } else { 13 };
        let (mut matrix, cases) = Matrix::start(program, &[]).await;
        // etcd lets root's stale token administer.
        matrix.identities.retain(|it| !(it.user == "root" && matches!(it.token, Token::Stale)));
        matrix.sign_tokens().await;

        let sample = cases.iter().flat_map(|of_rpc| of_rpc.iter().step_by(step));
        let sample: Vec<&Case> = sample
            .filter(|case| !["/grpc.reflection", "/quoratepb"].iter().any(|it| case.call.path.starts_with(it)))
            .collect();

        matrix.run(&sample).await;

        assert!(matrix.refused >= 1_000, "only {} cells are refused", matrix.refused);
        assert!(matrix.permitted >= 400, "only {} cells are permitted", matrix.permitted);
    }
}
