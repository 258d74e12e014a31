//! Log outputs other than stdout and stderr, and changes of the log level.

use crate::caller::socket_directory;
use rustix::process::Signal;
use std::os::unix::net::UnixDatagram;
use testkit::{Cluster, Scratch, until};

#[tokio::test]
async fn the_journal_gets_every_record() {
    let directory = socket_directory();
    let socket = directory.path().join("socket");
    let journal = UnixDatagram::bind(&socket).expect("a socket");
    journal.set_read_timeout(Some(testkit::TIMEOUT)).expect("a timeout");
    let mut cluster = Cluster::plan("journal", 1, &["--log-outputs=systemd/journal"]);
    cluster.members[0].environment.push(("QUORATE_JOURNAL_SOCKET".to_owned(), socket.display().to_string()));
    cluster.start_all();
    let reading = tokio::task::spawn_blocking(move || {
        let mut entry = vec![0; 64 << 10];
        loop {
            let length = journal.recv(&mut entry).expect("more records come");
            let entry = String::from_utf8_lossy(&entry[..length]);
            if entry.contains("\"ready to serve client requests\"") {
                return entry.into_owned();
            }
        }
    });
    let entry = reading.await.expect("it is read");
    let fields: Vec<&str> = entry.lines().map(|line| line.split_once('=').expect("a field").0).collect();
    assert_eq!(fields, ["PRIORITY", "MESSAGE", "PACKAGE", "SYSLOG_IDENTIFIER"]);
    assert!(entry.starts_with("PRIORITY=6\nMESSAGE={\"level\":\"info\""), "{entry}");
    assert!(entry.ends_with("SYSLOG_IDENTIFIER=etcd\n"), "{entry}");
    assert!(!cluster.members[0].terminate().await.log.contains("ready to serve"), "standard error stays empty");
}

#[tokio::test]
async fn without_a_journal_a_member_does_not_start() {
    let directory = socket_directory();
    let socket = directory.path().join("none");
    let mut cluster = Cluster::plan("no-journal", 1, &["--log-outputs=systemd/journal"]);
    cluster.members[0].environment.push(("QUORATE_JOURNAL_SOCKET".to_owned(), socket.display().to_string()));
    cluster.start_all();
    let stopped = cluster.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    assert!(stopped.log.contains("can't find journal"), "{}", stopped.log);
}

#[tokio::test]
async fn a_full_log_file_is_rotated_and_compressed() {
    let directory = Scratch::new("rotated");
    let path = directory.join("etcd.log");
    std::fs::write(&path, "x".repeat((1 << 20) - 10)).expect("a file");
    let output = format!("--log-outputs={}", path.display());
    let rotation = "--log-rotation-config-json={\"maxsize\": 1, \"compress\": true}";
    let _cluster = Cluster::start("rotated", 1, &[&output, "--enable-log-rotation", rotation]).await;
    until("the full file is compressed", async || {
        let names = std::fs::read_dir(&*directory)
            .expect("the directory exists")
            .map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<String> = names.map(|name| name.to_string_lossy().into_owned()).collect();
        names.sort();
        (names.len() == 2 && names[0].starts_with("etcd-2") && names[0].ends_with(".log.gz")).then_some(())
    })
    .await;
    let read = async || std::fs::read_to_string(&path).ok().filter(|log| log.contains('\n'));
    let log = until("the new file has a line", read).await;
    assert!(log.starts_with("{\"level\":") && log.len() < 1 << 20);
}

#[tokio::test]
async fn signals_change_the_level() {
    let mut cluster = Cluster::start("log-level", 1, &["--log-level=warn"]).await;
    assert!(!cluster.members[0].terminate().await.log.contains("\"level\":\"info\""));

    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    let changes = [(Signal::USR1, "\"log-level\":\"debug\""), (Signal::USR2, "\"log-level\":\"warn\"")];
    for (signal, fragment) in changes {
        member.signal(signal);
        member.logged(fragment).await;
    }
    assert!(member.status().await.is_some(), "it serves as before");
}
