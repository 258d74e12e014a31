//! Checks users, roles and permissions against the model at each index: the state of every member, the decisions that
//! members take from a View, the events that watches receive, and the tokens that members issue and revoke.
//!
//! Decisions about entries are part of their responses, which `writes` checks.

use crate::model::{Accounts, LocalRequest, Model, User, may_keep_watching};
use member::ids::Index;
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::BTreeMap;
use store::auth::{Auth, AuthChange, Caller};
use store::{Refusal, View};

/// Hub notices a permission that is revoked and granted again within one batch, if at most this many changes follow.
const REMEMBERED_CHANGES: usize = 64;

/// The time in which a watch was open, up to the index of an observation.
#[derive(Debug)]
pub struct WatchPeriod {
    /// The user who created the watch.
    pub user: String,
    /// The watched range.
    pub read: LocalRequest,
    /// The first index.
    pub from: Index,
}

/// What a member did or held at one applied index.
#[derive(Debug)]
pub enum Observation {
    /// It held these users and roles.
    State(Accounts),
    /// It permitted or refused a request.
    Decision(Caller, LocalRequest, Result<(), Refusal>),
    /// It sent events or another response to an open watch.
    Served(WatchPeriod),
    /// It cancelled a watch for lack of permission.
    Cancelled(WatchPeriod),
    /// It answered a login with this auth revision.
    Login(u64),
    /// It reported these changes for the entries after this index.
    Changes(Index, Vec<AuthChange>),
}

/// The observations of all members by index.
#[derive(Debug, Default)]
pub struct Observations(BTreeMap<Index, Vec<Observation>>);

impl Observations {
    /// Records an observation.
    pub fn add(&mut self, index: Index, observation: Observation) {
        self.0.entry(index).or_default().push(observation);
    }

    /// Records the users and roles of a member.
    pub fn holds(&mut self, view: &View) {
        self.add(view.applied(), Observation::State(accounts_of(view.auth())));
    }
}

/// The checked decisions while authentication was enabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Decisions {
    /// Permitted requests.
    pub allowed: u64,
    /// Refused requests.
    pub refused: u64,
    /// Those of the refused requests that had an old auth revision.
    pub outdated: u64,
}

impl Decisions {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Decisions) {
        self.allowed += other.allowed;
        self.refused += other.refused;
        self.outdated += other.outdated;
    }

    /// Counts a decision if authentication is enabled.
    pub fn count(&mut self, model: &Model, decision: Result<(), Refusal>) {
        if model.accounts.enabled {
            self.allowed += u64::from(decision.is_ok());
            self.refused += u64::from(decision.is_err());
            self.outdated += u64::from(decision == Err(Refusal::AuthOldRevision));
        }
    }
}

/// Follows the model through the committed log.
pub struct Checker<'a> {
    waiting: BTreeMap<Index, &'a [Observation]>,
    /// The effect of each entry on tokens.
    tokens: BTreeMap<Index, AuthChange>,
    /// Each state of users and roles so far, with the index at which it began.
    states: Vec<(Index, Accounts)>,
    /// The decisions so far.
    pub decisions: Decisions,
}

impl<'a> Checker<'a> {
    /// Creates the checker of a run.
    pub fn new(observations: &'a Observations) -> Checker<'a> {
        let waiting = observations.0.iter().map(|(&index, all)| (index, &all[..])).collect();
        Checker { waiting, tokens: BTreeMap::new(), states: Vec::new(), decisions: Decisions::default() }
    }

    /// Notes a request that has succeeded in the model. Call it before [`Checker::at`] for the same index.
    pub fn succeeded(&mut self, index: Index, request: InternalRaftRequest) {
        let change = if let Some(login) = request.authenticate {
            AuthChange::LoggedIn { user: login.name, token_prefix: login.simple_token, index }
        } else if let Some(delete) = request.auth_user_delete {
            AuthChange::TokensRevoked { user: delete.name }
        } else if let Some(change) = request.auth_user_change_password {
            AuthChange::TokensRevoked { user: change.name }
        } else if request.auth_disable.is_some() && self.states.last().is_some_and(|(_, before)| before.enabled) {
            AuthChange::Disabled
        } else {
            return;
        };
        self.tokens.insert(index, change);
    }

    /// Compares the observations at `index` with the model at that index.
    ///
    /// # Panics
    /// If they differ.
    pub fn at(&mut self, index: Index, model: &Model) {
        let accounts = &model.accounts;
        if self.states.last().is_none_or(|(_, last)| last != accounts) {
            self.states.push((index, accounts.clone()));
        }
        for observation in self.waiting.remove(&index).unwrap_or_default() {
            match observation {
                Observation::State(held) => assert_eq!(held, accounts, "a member's users and roles at index {index}"),
                Observation::Decision(caller, request, decision) => {
                    let expected = model.may(&caller.user, caller.revision, request);
                    assert_eq!(*decision, expected, "the decision at index {index} about {request:?} of {caller:?}");
                    self.decisions.count(model, expected);
                }
                Observation::Served(period) => assert!(
                    self.permitted_during(period).take(REMEMBERED_CHANGES).all(|permitted| permitted),
                    "a watch is served at index {index} after its permission was revoked: {period:?}"
                ),
                Observation::Cancelled(period) => assert!(
                    self.permitted_during(period).any(|permitted| !permitted),
                    "a watch is cancelled at index {index} although it never lost its permission: {period:?}"
                ),
                Observation::Login(revision) => {
                    assert_eq!(*revision, accounts.revision, "the auth revision of the login at index {index}");
                }
                Observation::Changes(after, changes) => {
                    let reported: Vec<_> = changes.iter().filter(|change| **change != AuthChange::Changed).collect();
                    let expected: Vec<_> = self.tokens.range(after.next()..).map(|(_, change)| change).collect();
                    assert_eq!(reported, expected, "the changes of tokens after index {after} up to {index}");
                    let has_changed = self.states.last().is_some_and(|(began, _)| began > after);
                    assert!(!has_changed || changes.contains(&AuthChange::Changed), "no change reported at {index}");
                }
            }
        }
    }

    /// Whether the watch was permitted in each state of the period, from the newest backwards.
    fn permitted_during(&self, period: &WatchPeriod) -> impl Iterator<Item = bool> {
        let first = self.states.partition_point(|(began, _)| *began <= period.from) - 1;
        self.states[first..].iter().rev().map(|(_, accounts)| may_keep_watching(accounts, &period.user, &period.read))
    }

    /// Asserts that all observations were checked.
    pub fn finish(self) -> Decisions {
        assert!(self.waiting.is_empty(), "members used permissions of uncommitted indexes: {:?}", self.waiting);
        self.decisions
    }
}

/// Converts a member's users and roles to the form of the model.
pub fn accounts_of(auth: &Auth) -> Accounts {
    let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
    let users = auth.users().map(|user| {
        let password = user.options.is_none_or(|options| !options.no_password).then(|| user.password.to_vec());
        (text(&user.name), User { password, roles: user.roles.iter().cloned().collect() })
    });
    let roles = auth.roles().map(|role| (text(&role.name), role.key_permission.clone()));
    Accounts { enabled: auth.is_enabled(), revision: auth.revision(), users: users.collect(), roles: roles.collect() }
}
