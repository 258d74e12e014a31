//! Runs the commands for users in authentication.md and by-hand.md, and compares their output with the pages.
//!
//! Only addresses, timeouts and the directory `/etc/etcd` are changed.

use super::fixture::{Fixture, ours};
use testkit::manual::{self, Page};

/// The passwords, the key and the value on the page.
const SECRETS: [&str; 6] = ["root-secret", "bob-secret", "alice-secret", "new-secret", "/app/greeting", "hello"];

/// A reader of the page, with a new cluster of one member.
struct Reader {
    fixture: Fixture,
    page: Page,
}

impl Reader {
    async fn start(title: &str) -> Reader {
        let mut fixture = Fixture::plan(title, ours(1), &[]);
        SECRETS.iter().for_each(|secret| fixture.audit.add_secret(secret));
        fixture.start_all().await;
        let page = Page::read(&fixture.cluster);
        Reader { fixture, page }
    }

    fn localise(&self, text: &str) -> String {
        let cluster = &self.fixture.cluster;
        text.replace("/etc/etcd/", &format!("{}/", cluster.directory.display()))
            .replace("127.0.0.1:2379", &format!("127.0.0.1:{}", cluster.members[0].client_port))
    }

    async fn run(&self, commands: &str) -> Result<String, String> {
        self.page.try_run(&self.localise(commands)).await
    }

    /// That section expects the credentials of `root` in the environment.
    async fn change_users(&mut self) {
        self.page.environment.push(("ETCDCTL_USER".to_owned(), "root:root-secret".to_owned()));
        self.follow("Change users and roles").await;
    }

    /// Runs a section in which every block of commands is followed by its output.
    async fn follow(&self, title: &str) {
        let (commands, outputs) = (self.page.commands(title), self.page.blocks(title, "text"));
        assert!(!commands.is_empty() && commands.len() == outputs.len(), "{title}");
        for (commands, expected) in commands.iter().zip(outputs) {
            assert!(!expected.trim().is_empty(), "{commands}has no documented output");
            let result = self.run(commands).await;
            assert_eq!(result.is_err(), expected.contains("Error: "), "{commands}{result:?}");
            let (Ok(output) | Err(output)) = result;
            // Warnings may come between the documented lines.
            let mut lines = output.lines();
            for expected in expected.trim().lines() {
                assert!(lines.any(|line| line.trim() == expected.trim()), "{commands}printed no {expected}:\n{output}");
            }
        }
    }

    /// Gives the member these lines of /etc/default/etcd.
    fn configure(&mut self, lines: &str) {
        for line in self.localise(lines).split_whitespace() {
            let (name, value) = line.strip_prefix("ETCD_").and_then(|line| line.split_once('=')).expect("a setting");
            self.fixture.cluster.members[0].flags(&[&format!("--{}={value}", name.to_lowercase().replace('_', "-"))]);
        }
    }
}

#[tokio::test]
async fn the_example_works_as_written() {
    let mut reader = Reader::start("guide").await;
    reader.follow("Enable authentication").await;
    reader.follow("Log in with a certificate").await;
    reader.change_users().await;
    reader.fixture.finish().await;
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn the_example_works_with_json_web_tokens() {
        manual::require("openssl", "openssl");
        let mut reader = Reader::start("guide-jwt").await;
        reader.follow("Enable authentication").await;
        reader.follow("Log in with a certificate").await;

        reader.run(&reader.page.commands("Tokens")[0]).await.expect("a key");
        let setting = reader.page.blocks("Tokens", "yaml")[0].replace("auth-token: ", "ETCD_AUTH_TOKEN=");
        reader.configure(&setting);
        reader.fixture.restart().await;
        let token = reader.fixture.anonymous(0).authenticate("alice", "alice-secret").await.expect("a token");
        assert_eq!(token.split('.').count(), 3, "a JSON Web Token");

        reader.change_users().await;
        reader.fixture.finish().await;
    }

    #[tokio::test]
    async fn a_lost_root_password_is_replaced() {
        manual::require("openssl", "openssl");
        let mut reader = Reader::start("guide-root").await;
        reader.fixture.set_up().await;
        let [certificate, settings, change] = &reader.page.commands("A lost root password")[..] else {
            panic!("three blocks")
        };
        reader.run(certificate).await.expect("a certificate");
        let original = reader.fixture.cluster.members[0].arguments.clone();
        reader.configure(settings);
        reader.fixture.kill(0).await;
        let member = &mut reader.fixture.cluster.members[0];
        let log = member.log.rest();
        member.start();
        log.line("ready to serve").await;
        reader.run(change).await.expect("the password is changed");

        reader.fixture.cluster.crash_all();
        reader.fixture.cluster.members[0].arguments = original;
        reader.fixture.start_all().await;
        reader.fixture.anonymous(0).authenticate("root", "new-secret").await.expect("the new password is accepted");
        reader.fixture.expect_account(0, "alice").await;
        reader.fixture.finish().await;
    }
}
