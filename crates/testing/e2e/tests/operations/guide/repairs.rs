//! Repairs of a single member: its disk is lost or full, it was removed, or its clock is wrong.

use super::{configure, has, secured};
use testkit::manual::Page;
use testkit::{Cluster, put};

async fn all_are_healthy(page: &Page, check: &str, members: usize) {
    testkit::until("all members are healthy", async || {
        let output = page.try_run(check).await.ok()?;
        (output.matches("is healthy").count() == members).then_some(())
    })
    .await;
}

#[tokio::test]
async fn lost_data() {
    let cluster = Cluster::start("guide-lost", 3, &[]).await;
    replace_lost(Page::read(&cluster), cluster, "http:").await;
}

async fn replace_lost(page: Page, mut cluster: Cluster, scheme: &str) {
    cluster.make_leader(0).await;
    put(&cluster.client(), "before", "v").await;
    // The others must know that the member has run.
    cluster.wait_for_membership().await;
    cluster.members[2].crash();
    std::fs::remove_dir_all(&cluster.members[2].data).expect("the data is lost");
    std::fs::create_dir(&cluster.members[2].data).expect("there is another disk");
    cluster.members[2].start();
    let stopped = cluster.members[2].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    assert!(output.lines().next_back().is_some_and(|last| last.contains("has already been bootstrapped")), "{output}");

    let [list, replace, start, check] = &page.commands("Replace a member without data")[..] else {
        panic!("four blocks")
    };
    let members = page.run(list).await;
    let lost = members.lines().find(|line| line.contains(&cluster.members[2].peer_url())).expect("it is listed");
    let id = lost.split(',').next().expect("an id");
    let mut replacing = page.begin(&replace.replace("ID", id).replace("http:", scheme));
    let output = replacing.until("Waiting: the new member has not started.").await;
    configure(&mut cluster.members[2], &output);
    page.run_at(&mut cluster.members[2], start).await;
    let output = replacing.until("is replaced by member").await;
    assert!(output.lines().next_back().is_some_and(|last| last.contains(id)), "{output}");
    all_are_healthy(&page, check, 3).await;
    assert!(has(&cluster.members[2].client(), "before").await);
}

#[tokio::test]
async fn removed_by_mistake() {
    let cluster = Cluster::start("guide-removed", 3, &[]).await;
    add_removed(Page::read(&cluster), cluster, "http:").await;
}

async fn add_removed(page: Page, mut cluster: Cluster, scheme: &str) {
    cluster.make_leader(0).await;
    put(&cluster.client(), "before", "v").await;
    let id = cluster.id(2).await;
    testkit::until("the member is removed", async || page.try_run(&format!("etcdctl member remove {id:x}")).await.ok())
        .await;
    cluster.members[2].logged("the member has been permanently removed from the cluster").await;

    let [aside, add, start, promote, delete] = &page.commands("Add a removed member again")[..] else {
        panic!("five blocks")
    };
    page.run_at(&mut cluster.members[2], aside).await;
    let output = testkit::until("it is added", async || page.try_run(&add.replace("http:", scheme)).await.ok()).await;
    configure(&mut cluster.members[2], &output);
    page.run_at(&mut cluster.members[2], start).await;
    let id = output.split_whitespace().nth(1).expect("the id of the new member");
    testkit::until("it votes", async || page.try_run(&promote.replace("ID", id)).await.ok()).await;
    page.run_at(&mut cluster.members[2], delete).await;
    assert_eq!(std::fs::read_dir(&cluster.members[2].data).expect("its data").count(), 1);
    // The member refuses reads until it has applied its promotion.
    cluster.wait_until_consistent().await;
    assert!(has(&cluster.members[2].client(), "before").await);
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use testkit::small_disk::SmallDisk;

    #[tokio::test]
    async fn a_full_disk() {
        const FULL: &str = "no space left on device";
        let mut cluster = Cluster::plan("guide-full", 3, &[]);
        let disk = SmallDisk::mount(&cluster.members[2].data, "size=16m");
        let data = cluster.members[2].data.display().to_string();
        disk.attach_to(&mut cluster.members[2]);
        cluster.start_all();
        cluster.make_leader(0).await;
        let page = Page::read(&cluster);
        // A reserve that fails halfway would free its space again.
        testkit::until("the reserve exists", async || disk.root().join("member/reserve").exists().then_some(())).await;
        disk.fill();
        let client = cluster.client_of(&[0, 1]);
        let [status, used, largest] = &page.commands("A full disk")[..] else { panic!("three blocks") };
        let output = testkit::until("the member reports the full disk", async || {
            for _ in 0..20 {
                put(&client, "more", "v").await;
            }
            Some(page.run(status).await).filter(|output| output.contains(FULL))
        })
        .await;
        assert!(
            output.contains("ERRORS") && output.lines().filter(|line| line.contains(FULL)).count() == 1,
            "{output}"
        );

        let there = async |commands: &str| {
            let commands = commands.replace("/var/lib/etcd", &data);
            page.try_run_in(&disk.entry(), &commands).await.unwrap_or_else(|output| panic!("{commands}\n{output}"))
        };
        let output = there(used).await;
        assert_eq!(output.matches("100%").count(), 1, "space, and not inodes: {output}");
        let output = there(largest).await;
        assert!(output.lines().any(|line| line.ends_with("/filler")), "{output}");
        disk.free();
        cluster.members[2].logged("disk space is available again").await;
        testkit::until("the error is gone", async || (!page.run(status).await.contains(FULL)).then_some(())).await;
    }
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;
    use std::path::Path;
    use testkit::certificates::Certificates;
    use testkit::manual::{self, metrics_port};

    #[tokio::test]
    async fn lost_data_with_tls_and_users() {
        let (cluster, page) = secured::start(Cluster::plan("secured-lost", 3, &[])).await;
        replace_lost(page, cluster, "https:").await;
    }

    #[tokio::test]
    async fn removed_by_mistake_with_tls_and_users() {
        let (cluster, page) = secured::start(Cluster::plan("secured-removed", 3, &[])).await;
        add_removed(page, cluster, "https:").await;
    }

    #[tokio::test]
    async fn the_volume_of_the_data_is_found() {
        manual::require("findmnt", "util-linux");
        let mut cluster = Cluster::plan("guide-volume", 1, &[]);
        let page = Page::read(&cluster);
        std::fs::create_dir(&cluster.members[0].data).expect("the directory can be written");
        let [mounted] = &page.inline("A member has lost its data", "findmnt")[..] else {
            panic!("one command of findmnt")
        };
        page.run_at(&mut cluster.members[0], mounted).await;
    }

    #[tokio::test]
    async fn a_wrong_clock() {
        manual::require("curl", "curl");
        let mut cluster = Cluster::plan("guide-clock", 3, &[]);
        let certificates = Certificates::make(&cluster.directory);
        let file = |path: &Path| path.display().to_string();
        let (certificate, key) = (file(&certificates.member.certificate), file(&certificates.member.key));
        let authority = file(&certificates.authority);
        let ports: Vec<u16> = cluster.members.iter().map(|member| member.peer_port).collect();
        for member in &mut cluster.members {
            for argument in &mut member.arguments {
                for port in &ports {
                    *argument =
                        argument.replace(&format!("http://127.0.0.1:{port}"), &format!("https://127.0.0.1:{port}"));
                }
            }
            member.flags(&["--peer-cert-file", &certificate, "--peer-key-file", &key]);
            member.flags(&["--peer-trusted-ca-file", &authority, "--peer-client-cert-auth"]);
            member.flags(&["--listen-metrics-urls", &format!("http://127.0.0.1:{}", metrics_port(member))]);
        }
        let clock = cluster.directory.join("clock");
        testkit::clock::attach(&mut cluster.members[2], &clock);
        cluster.start_all();
        cluster.make_leader(0).await;
        cluster.members[2].logged("starting an etcd server").await;
        // Its machine restarts with a wrong clock.
        cluster.members[2].crash();
        testkit::clock::set(&clock, 400 * 24 * 60 * 60).expect("the clock is set");
        cluster.members[2].start();
        cluster.members[2].logged("expired on").await;

        let page = Page::read(&cluster);
        let [compare, check] = &page.commands("A wrong clock")[..] else { panic!("two blocks") };
        let dates = testkit::until("all members report their time", async || {
            let output = page.try_run(compare).await.ok()?;
            let dates: Vec<String> = output.lines().map(|line| line.trim().to_owned()).collect();
            (dates.len() == 3).then_some(dates)
        })
        .await;
        let year =
            |date: &String| date.split_whitespace().nth(4).and_then(|year| year.parse::<u32>().ok()).expect("a year");
        assert!(year(&dates[2]) > year(&dates[0]), "{dates:?}");
        testkit::clock::set(&clock, 0).expect("the clock is set");
        all_are_healthy(&page, check, 3).await;
        let log = cluster.members[2].terminate().await.log;
        assert_eq!(log.matches("starting an etcd server").count(), 2, "it was not restarted");
    }
}
