//! `member replace`, including resuming from each intermediate state.

use testkit::{Member, STABLE, etcd_3_7, poll};

use crate::support::{Etcd, Outcome, Running, block_on, closed, ours, run};

/// The output of a linearizable `member list`. Retries during an election or while the member starts.
fn member_list(endpoint: &str) -> String {
    let list = || run(&ours(), endpoint, "member list");
    poll(list, |list| list.exit == Some(0)).text()
}

/// A cluster with a stable leader. Members are counted from 1. Commands go to the first.
struct Cluster {
    etcd: Etcd,
}

impl Cluster {
    fn new(count: usize) -> Cluster {
        Cluster { etcd: Etcd::several(count, &STABLE) }
    }

    /// The client and peer port of a member, which need not exist yet.
    fn ports(&self, number: usize) -> [u16; 2] {
        [2, 1].map(|back| self.etcd.cluster.ports.port(2 * number as u16 - back))
    }

    /// The peer URL of a member.
    fn url(&self, number: usize) -> String {
        format!("http://127.0.0.1:{}", self.ports(number)[1])
    }

    fn endpoint(&self) -> &str {
        &self.etcd.endpoint
    }

    fn run(&self, line: &str) -> Outcome {
        run(&ours(), self.endpoint(), line)
    }

    /// The timeout is the default. Each probe of an unreachable member takes that long, and other requests are retried.
    fn start(&self, line: &str) -> Running {
        Running::start(&ours(), self.endpoint(), &format!("{line} --command-timeout 5s"))
    }

    fn make_leader(&self, number: usize) {
        block_on(self.etcd.cluster.make_leader(number - 1));
    }

    /// The sorted member names. Learners have a trailing `+`.
    fn members(&self) -> Vec<String> {
        let list = member_list(self.endpoint());
        let member = |row: &str| {
            let cells: Vec<&str> = row.split(", ").collect();
            format!("{}{}", cells[2], if cells[5] == "true" { "+" } else { "" })
        };
        let mut members: Vec<String> = list.lines().map(member).collect();
        members.sort();
        members
    }

    /// Waits for these members. A new member may publish its name after it was promoted.
    #[track_caller]
    fn assert_members(&self, expected: &[&str]) {
        poll(|| self.members(), |members| members == expected);
    }

    /// Kills a member. It is not the leader then, so no election follows.
    fn kill(&mut self, number: usize) {
        self.make_leader(1);
        self.etcd.cluster.members[number - 1].crash();
    }

    fn id(&self, url: &str) -> String {
        let list = member_list(self.endpoint());
        let row = list.lines().find(|row| row.split(", ").nth(3) == Some(url)).expect("a member at this URL");
        row.split(", ").next().expect("an id").to_owned()
    }

    /// Promotes a learner, retrying until it has caught up.
    fn promote(&self, id: &str) {
        poll(|| self.run(&format!("member promote {id}")), |promoted| promoted.exit == Some(0));
    }

    /// Raises a CORRUPT alarm for this member id.
    fn raise_corrupt(&self, id: &str) {
        let id = u64::from_str_radix(id, 16).expect("an id");
        let body = format!(r#"{{"action":"ACTIVATE","memberID":"{id}","alarm":"CORRUPT"}}"#);
        let raised = self.etcd.post("maintenance/alarm", &body);
        assert_eq!(raised["alarms"][0]["alarm"], "CORRUPT", "{raised}");
    }

    /// Starts a member on the ports with this number, with the settings that the command prints.
    fn join(&mut self, number: usize, command: &mut Running) {
        self.join_with(number, &settings(command));
    }

    fn join_with(&mut self, number: usize, settings: &[String]) {
        // A new member exits if it fetches the membership from a member that has not applied the change yet.
        block_on(self.etcd.cluster.wait_for_membership());
        let [client, peer] = self.ports(number);
        let cluster = &mut self.etcd.cluster;
        let name = format!("joined{}", cluster.members.len());
        let mut member = Member::new(&name, etcd_3_7("etcd"), &cluster.directory, client, peer);
        // The settings, such as `ETCD_NAME="m4"`, have the name and the advertised peer URL.
        let (client, peer, data) = (member.client_url(), member.peer_url(), member.data.display().to_string());
        member.flags(&["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        member.flags(&["--listen-peer-urls", &peer, "--data-dir", &data]);
        member.flags(&STABLE);
        member.disable_syncs();
        for line in settings {
            let (name, value) = line.split_once('=').expect("a setting");
            member.environment.push((name.to_owned(), value.trim_matches('"').to_owned()));
        }
        member.start();
        cluster.members.push(member);
    }
}

/// Reads the settings for the new member from the command's output.
fn settings(command: &mut Running) -> [String; 4] {
    [command.line_with("ETCD_NAME="), command.line(), command.line(), command.line()]
}

/// The steps that the output reports.
fn steps(outcome: &Outcome) -> Vec<&'static str> {
    const STEPS: [&str; 5] = ["added as learner", "promoted in", "removed from", "is replaced by", "is complete"];
    outcome.text().lines().filter_map(|line| STEPS.into_iter().find(|step| line.contains(step))).collect()
}

#[test]
fn a_live_member_is_removed_last() {
    let mut cluster = Cluster::new(3);
    cluster.make_leader(3);
    let line = format!("member replace m3 {}", cluster.url(4));
    let mut first = cluster.start(&line);
    cluster.join(4, &mut first);
    let outcome = first.end();
    assert_eq!(
        (steps(&outcome), outcome.exit),
        (vec!["added as learner", "promoted in", "removed from", "is replaced by"], Some(0)),
        "{outcome:?}"
    );
    cluster.assert_members(&["m1", "m2", "m3-2"]);
    // A second run changes nothing.
    let again = cluster.run(&line);
    assert_eq!((steps(&again), again.exit), (vec!["is complete"], Some(0)), "{again:?}");
}

#[test]
fn a_member_that_only_the_client_cannot_reach_is_removed_last() {
    let mut cluster = Cluster { etcd: Etcd::several(3, &["--advertise-client-urls", &format!("http://{}", closed())]) };
    cluster.make_leader(1);
    let mut replacing = cluster.start(&format!("member replace m3 {}", cluster.url(4)));
    cluster.join(4, &mut replacing);
    let outcome = replacing.end();
    let expected = ["added as learner", "promoted in", "removed from", "is replaced by"];
    assert_eq!((steps(&outcome), outcome.exit), (expected.to_vec(), Some(0)), "{outcome:?}");
}

#[test]
fn replacing_a_live_member_resumes_at_every_step() {
    let mut cluster = Cluster::new(3);
    let line = format!("member replace {} {} --name new", cluster.id(&cluster.url(2)), cluster.url(4));

    let mut added = cluster.start(&line);
    added.line_with("Waiting: the new member has not started.");
    let added = added.stop();
    assert_eq!((added.exit, added.stderr.as_str()), (Some(130), "Interrupted. Run the same command again to resume."));
    cluster.assert_members(&["+", "m1", "m2", "m3"]);

    let late = cluster.run(&format!("{line} --timeout 5500ms"));
    assert_eq!(late.stderr, "Error: the new member has not started after 5.5s. Run the same command again to resume");
    assert_eq!((steps(&late), late.exit), (vec![], Some(1)));

    // The settings are shown again.
    let mut found = cluster.start(&line);
    let settings = settings(&mut found);
    // The command must exit before the member starts, or it may promote the member.
    drop(found);
    cluster.join_with(4, &settings);
    let new = cluster.id(&cluster.url(4));
    cluster.promote(&new);
    cluster.assert_members(&["m1", "m2", "m3", "new"]);

    let outcome = cluster.run(&line);
    assert_eq!((steps(&outcome), outcome.exit), (vec!["removed from", "is replaced by"], Some(0)), "{outcome:?}");
    cluster.assert_members(&["m1", "m3", "new"]);
    let again = cluster.run(&line);
    assert_eq!((steps(&again), again.exit), (vec!["is complete"], Some(0)), "{again:?}");
}

#[test]
fn a_dead_member_is_removed_first() {
    let mut cluster = Cluster::new(3);
    cluster.kill(3);
    let line = format!("member replace m3 {}", cluster.url(4));
    let mut first = cluster.start(&line);
    first.line_with("removed from");
    drop(first);
    // The first run may or may not have added the new member.
    let mut second = cluster.start(&line);
    cluster.join(4, &mut second);
    let outcome = second.end();
    assert_eq!(steps(&outcome).last(), Some(&"is complete"), "{outcome:?}");
    cluster.assert_members(&["m1", "m2", "m3"]);
}

#[test]
fn a_member_with_a_lost_disk_is_replaced_at_its_urls() {
    let mut cluster = Cluster::new(3);
    cluster.kill(3);
    // The name could also mean an unreachable new member, so the id is required.
    let (url, id) = (cluster.url(3), cluster.id(&cluster.url(3)));
    let ambiguous = cluster.run(&format!("member replace m3 {url}"));
    let advice = format!("etcdctl member replace {id} {url}");
    assert!(ambiguous.exit == Some(128) && ambiguous.stderr.contains(&advice), "{ambiguous:?}");
    let line = format!("member replace {id} {url}");
    let mut first = cluster.start(&line);
    cluster.join(3, &mut first);
    let outcome = first.end();
    assert_eq!(
        (steps(&outcome), outcome.exit),
        (vec!["removed from", "added as learner", "promoted in", "is replaced by"], Some(0)),
        "{outcome:?}"
    );
    cluster.assert_members(&["m1", "m2", "m3"]);
    // A second run changes nothing.
    let again = cluster.run(&line);
    assert_eq!((steps(&again), again.exit), (vec!["is complete"], Some(0)), "{again:?}");
}

#[test]
fn an_interrupted_replacement_by_id_names_the_flag_for_the_name() {
    let cluster = Cluster::new(1);
    let mut first = cluster.start(&format!("member replace {} {}", cluster.id(&cluster.url(1)), cluster.url(2)));
    first.line_with("Waiting: the new member has not started.");
    assert_eq!(
        first.stop().stderr,
        "Interrupted. Run the same command again to resume. Add --name=m1 to keep the name."
    );
}

#[test]
fn the_only_member_moves() {
    let mut cluster = Cluster::new(1);
    let line = format!("member replace m1 {}", cluster.url(2));
    let mut moving = cluster.start(&line);
    cluster.join(2, &mut moving);
    let outcome = moving.end();
    assert_eq!((steps(&outcome).last(), outcome.exit), (Some(&"is replaced by"), Some(0)), "{outcome:?}");
    let left = member_list(&cluster.etcd.cluster.members[1].endpoint());
    assert!(left.lines().count() == 1 && left.contains("m1-2"), "{left}");
}

#[test]
fn mistakes_change_nothing() {
    let cluster = Cluster::new(3);
    for (line, text) in [
        ("member replace m3".to_owned(), "member replace expects two arguments: a member ID or name, and peer URLs"),
        (format!("member replace m4 {}", cluster.url(4)), "there is no such member; `etcdctl member list` shows all."),
        (format!("member replace m3 {}", cluster.url(2)), "belongs to another member, "),
        (format!("member replace m3 {},{}", cluster.url(4), cluster.url(2)), "belongs to another member, "),
        ("member replace m3 127.0.0.1:1".to_owned(), "first path segment in URL cannot contain colon"),
        (
            format!("member replace m3 {} -w json", cluster.url(4)),
            "member replace supports only simple as output format",
        ),
    ] {
        let refused = cluster.run(&line);
        assert!(refused.stderr.contains(text), "{line}: {refused:?}");
        assert_ne!(refused.exit, Some(0), "{line}");
    }
    cluster.assert_members(&["m1", "m2", "m3"]);
}

/// An even number of voters must not be mistaken for an interrupted replacement.
#[test]
fn mistakes_in_a_cluster_of_four_change_nothing() {
    let cluster = Cluster::new(4);
    let nowhere = &cluster.url(5);
    for (old, url, text) in [
        ("m3", &*cluster.url(2), "belongs to another member, "),
        ("m3", &cluster.url(3), "To replace it with a new member at the same URLs, give its id"),
        ("m5", &cluster.url(2), "there is no such member"),
        ("m5", nowhere, "there is no such member"),
    ] {
        let refused = cluster.run(&format!("member replace {old} {url}"));
        assert!(refused.exit == Some(128) && refused.stderr.contains(text), "{old} {url}: {refused:?}");
    }
    cluster.assert_members(&["m1", "m2", "m3", "m4"]);
}

#[test]
fn the_learner_of_a_wrong_url_is_named() {
    let cluster = Cluster::new(1);
    let mut wrong = cluster.start(&format!("member replace m1 {}", cluster.url(3)));
    wrong.line_with("Waiting: the new member has not started.");
    drop(wrong);
    let right = cluster.run(&format!("member replace m1 {}", cluster.url(2)));
    let text = format!("use `etcdctl member remove {}`", cluster.id(&cluster.url(3)));
    assert!(right.exit == Some(1) && right.stderr.contains(&text), "{right:?}");
}

#[test]
fn a_member_is_replaced_during_a_corrupt_alarm() {
    let mut cluster = Cluster::new(3);
    let (id, url) = (cluster.id(&cluster.url(3)), cluster.url(3));
    cluster.raise_corrupt(&id);
    cluster.kill(3);

    // The alarm prevents markers, so an interrupted run is completed manually.
    let line = format!("member replace {id} {url}");
    let mut first = cluster.start(&line);
    let settings = settings(&mut first);
    let stopped = first.stop();
    cluster.join_with(3, &settings);
    let how = "Interrupted. Run the same command again to resume, or to see how to complete the replacement.";
    assert_eq!((stopped.exit, &*stopped.stderr), (Some(130), how));
    let (again, new) = (cluster.run(&line), cluster.id(&url));
    let advice = format!("use `etcdctl member promote {new}`");
    assert!(again.exit == Some(128) && again.stderr.contains(&advice), "{again:?}");
    cluster.promote(&new);
    cluster.assert_members(&["m1", "m2", "m3"]);

    let mut uninterrupted = cluster.start(&format!("member replace m2 {}", cluster.url(4)));
    cluster.join(4, &mut uninterrupted);
    let outcome = uninterrupted.end();
    assert_eq!((steps(&outcome).last(), outcome.exit), (Some(&"is replaced by"), Some(0)), "{outcome:?}");
    cluster.assert_members(&["m1", "m2-2", "m3"]);
}

#[test]
fn the_learner_of_another_replacement_is_not_used() {
    let cluster = Cluster::new(3);
    let url = cluster.url(4);
    let mut first = cluster.start(&format!("member replace m3 {url}"));
    first.line_with("Waiting: the new member has not started.");
    drop(first);
    let refused = cluster.run(&format!("member replace m2 {url} --timeout 10s"));
    let advice = format!("If that was a mistake, use `etcdctl member remove {}` first", cluster.id(&url));
    assert!(refused.exit == Some(128) && refused.stderr.contains(&advice), "{refused:?}");
}

#[test]
fn a_mistake_that_is_repeated_removes_nothing() {
    let mut cluster = Cluster::new(3);
    let url = cluster.url(4);
    let mistaken = format!("member replace m3 {url}");
    let mut first = cluster.start(&mistaken);
    first.line_with("Waiting: the new member has not started.");
    drop(first);
    assert_eq!(cluster.run(&format!("member remove {}", cluster.id(&url))).exit, Some(0));

    let mut second = cluster.start(&format!("member replace m2 {url}"));
    cluster.join(4, &mut second);
    let outcome = second.end();
    assert_eq!((steps(&outcome).last(), outcome.exit), (Some(&"is replaced by"), Some(0)), "{outcome:?}");

    cluster.assert_members(&["m1", "m2-2", "m3"]);
    let repeated = cluster.run(&format!("{mistaken} --timeout 10s"));
    assert_eq!(cluster.members(), ["m1", "m2-2", "m3"], "{repeated:?}");
    assert!(repeated.exit == Some(128) && repeated.stderr.contains("belongs to another member"), "{repeated:?}");
}

#[test]
fn an_existing_learner_is_not_adopted_during_an_alarm() {
    let mut cluster = Cluster::new(3);
    cluster.raise_corrupt("0");
    let url = cluster.url(4);
    let mut mistaken = cluster.start(&format!("member replace m3 {url}"));
    let settings = settings(&mut mistaken);
    drop(mistaken);
    cluster.join_with(4, &settings);

    let advice = format!("use `etcdctl member promote {}` and then", cluster.id(&url));
    for old in ["m2", "m3"] {
        let refused = cluster.run(&format!("member replace {old} {url}"));
        assert!(refused.exit == Some(128) && refused.stderr.contains(&advice), "{old}: {refused:?}");
    }
    cluster.assert_members(&["m1", "m2", "m3", "m3-2+"]);
}

#[test]
fn the_learner_that_replaces_a_dead_member_is_not_adopted() {
    let mut cluster = Cluster::new(3);
    cluster.kill(3);
    let url = cluster.url(4);
    let mut first = cluster.start(&format!("member replace m3 {url}"));
    let settings = settings(&mut first);
    drop(first);
    cluster.join_with(4, &settings);

    let refused = cluster.run(&format!("member replace m2 {url}"));
    let advice = format!("use `etcdctl member promote {}` and then", cluster.id(&url));
    assert!(refused.exit == Some(128) && refused.stderr.contains(&advice), "{refused:?}");
    cluster.assert_members(&["m1", "m2", "m3+"]);
}
