//! A cluster with authentication, whose members log as much as they can.

use super::secrets::{self, Audit, Leak, SIGNING_KEY, password};
use super::session::{Refusal, Session};
use proto::etcdserverpb::{MoveLeaderRequest, StatusRequest, StatusResponse};
use proto::methods::path;
use quorate_client::{Client, Config, Credentials};
use std::path::PathBuf;
use std::rc::Rc;
use testkit::{Cluster, STABLE_ELECTION, TIMEOUT, http1};

const FLAGS: [&str; 5] = [
    "--bcrypt-cost=4",
    "--log-level=debug",
    "--metrics=extensive",
    "--warning-unary-request-duration=1ns",
    "--warning-apply-duration=1ns",
];
/// The diagnostic pages, which need no login.
const PAGES: [&str; 4] = ["/metrics", "/debug/requests", "/debug/events", "/debug/vars"];

/// A test must end with [`Fixture::finish`].
pub struct Fixture {
    pub cluster: Cluster,
    pub audit: Rc<Audit>,
    is_searched: bool,
}

/// The programs of a cluster without etcd.
pub fn ours(count: usize) -> Vec<PathBuf> {
    vec![testkit::our_program(); count]
}

impl Fixture {
    /// Starts no member.
    pub fn plan(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Fixture {
        let cluster = Cluster::plan_of(&format!("auth-{title}"), programs, &[&FLAGS, flags].concat());
        Fixture { cluster, audit: Rc::default(), is_searched: false }
    }

    /// Starts a cluster and calls [`Fixture::set_up`].
    pub async fn start(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Fixture {
        let mut fixture = Fixture::plan(title, programs, flags);
        fixture.start_all().await;
        fixture.set_up().await;
        fixture
    }

    /// Enables authentication, with the users `root` and `alice`. The latter may read and write below `alice/`.
    pub async fn set_up(&self) {
        let anonymous = self.anonymous(0);
        anonymous.add_user("root").await;
        anonymous.grant_role("root", "root").await;
        anonymous.enable().await;
        self.log_in(0, "root").await.add_account("alice").await;
        self.sync().await;
    }

    /// Makes all members issue JSON Web Tokens from their next start on.
    pub fn use_jwt(&mut self, ttl: &str) {
        let file = self.cluster.directory.join("signing-key");
        std::fs::write(&file, SIGNING_KEY).expect("the directory can be written");
        let option = format!("jwt,priv-key={},sign-method=HS256,ttl={ttl}", file.display());
        self.cluster.members.iter_mut().for_each(|member| member.flags(&["--auth-token", &option]));
    }

    /// Starts the members that are not running, and waits until they have caught up.
    pub async fn start_all(&mut self) {
        self.cluster.start_all();
        self.sync().await;
    }

    fn running(&self) -> Vec<usize> {
        (0..self.cluster.members.len()).filter(|&number| self.cluster.members[number].is_running()).collect()
    }

    /// Waits until all running members have applied every acknowledged change.
    pub async fn sync(&self) {
        for number in self.running() {
            self.anonymous(number).auth_status().await;
        }
    }

    /// Kills a member, after saving its diagnostic pages for the search.
    pub async fn kill(&mut self, number: usize) {
        self.save_pages(number).await;
        self.cluster.members[number].crash();
    }

    async fn save_pages(&mut self, number: usize) {
        let member = &self.cluster.members[number];
        if member.program == testkit::our_program() {
            for page in PAGES {
                let answer = http1::get(member.client_port, page).await;
                assert_eq!(answer.status, 200, "{page}");
                self.audit.add_text(page, &answer.text());
            }
        }
    }

    /// Kills all members and starts them again.
    pub async fn restart(&mut self) {
        for number in self.running() {
            self.kill(number).await;
        }
        self.start_all().await;
    }

    /// Makes this member the leader. Unlike [`Cluster::make_leader`], it logs in.
    pub async fn elect(&self, number: usize) {
        let root = self.log_in(number, "root").await;
        testkit::until("the member leads", async || {
            let status: StatusResponse = root.call(path::STATUS, StatusRequest {}).await.expect("a status");
            let target_id = status.header?.member_id;
            for other in self.running().into_iter().filter(|_| status.leader != target_id) {
                // Followers refuse the request. etcd never responds if raft abandons the transfer.
                let session = self.with_token(other, root.token());
                let transfer = session.send::<()>(path::MOVE_LEADER, MoveLeaderRequest { target_id });
                let _ = tokio::time::timeout(2 * STABLE_ELECTION, transfer).await;
            }
            (status.leader == target_id).then_some(())
        })
        .await;
    }

    pub fn anonymous(&self, number: usize) -> Session {
        Session::new(&self.cluster.members[number], None, self.audit.clone())
    }

    pub fn with_token(&self, number: usize, token: &str) -> Session {
        Session::new(&self.cluster.members[number], Some(token), self.audit.clone())
    }

    /// Logs in at a member with the user's initial password.
    pub async fn log_in(&self, number: usize, user: &str) -> Session {
        let token = self.anonymous(number).authenticate(user, &password(user)).await;
        self.with_token(number, &token.expect("the password is right"))
    }

    /// A client of the library, which logs in whenever it needs a token.
    pub fn client(&self, number: usize, user: &str) -> Client {
        let mut config = Config::to([self.cluster.members[number].client_url()]);
        config.timeout = Some(TIMEOUT);
        config.credentials = Some(Credentials::user(user, password(user)));
        Client::new(config).expect("the endpoint is well-formed")
    }

    /// Checks the result of a write and a read with this token at every member.
    pub async fn expect_access(&self, token: &str, name: &str, expected: Result<(), Refusal>) {
        self.sync().await;
        for number in self.running() {
            let session = self.with_token(number, token);
            assert_eq!(session.put(name).await, expected, "writing {name} at member {number}");
            assert_eq!(session.has(name).await, expected.map(|()| true), "reading {name} at member {number}");
        }
    }

    /// Checks that the user can log in, and has access to its own keys only.
    pub async fn expect_account(&self, number: usize, user: &str) {
        let session = self.log_in(number, user).await;
        self.expect_access(session.token(), &format!("{user}/key"), Ok(())).await;
        self.expect_access(session.token(), "other/key", Err(Refusal::Denied)).await;
        assert_eq!(self.anonymous(number).has(&format!("{user}/key")).await, Err(Refusal::NoUser));
    }

    /// Checks that all running members have the same [`Session::state`], and returns it.
    pub async fn common_state(&self) -> Vec<String> {
        let mut states = Vec::new();
        for number in self.running() {
            states.push(self.log_in(number, "root").await.state().await.expect("root may read everything"));
        }
        assert!(states.iter().all(|state| *state == states[0]), "members differ: {states:#?}");
        states.swap_remove(0)
    }

    /// Stops the cluster. Returns the secrets in error messages, and in the logs and pages of Quorate members.
    pub async fn leaks(&mut self) -> Vec<Leak> {
        for member in self.cluster.members.iter().filter(|member| member.program == testkit::our_program()) {
            assert!(member.is_running(), "{} must run, because only a graceful stop yields its log", member.name);
        }

        for number in self.running() {
            self.save_pages(number).await;
            let member = &mut self.cluster.members[number];
            if member.program != testkit::our_program() {
                member.crash();
                continue;
            }

            let log = member.terminate().await.log;
            assert!(!log.is_empty(), "{} has no log", member.name);
            self.audit.add_text("log", &log);
            secrets::expect_no_password(&member.data);
        }
        self.is_searched = true;
        self.audit.leaks()
    }

    /// Stops the cluster, and checks that it has disclosed no secret.
    pub async fn finish(mut self) {
        assert_eq!(self.leaks().await, []);
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        assert!(self.is_searched || std::thread::panicking(), "the test did not call `finish`");
    }
}
