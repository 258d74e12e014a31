//! Members inside the process of a test: `quorate::Server` and `quorate::LocalCluster`.

mod host;

use proto::etcdserverpb::{LeaseGrantRequest, RangeRequest, WatchCreateRequest};
use quorate::{Failure, LocalCluster, Server, StartError};
use quorate_client::{Client, Credentials};
use rustix::io::Errno;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;
use testkit::certificates::unverified_tls;
use testkit::{ELECTIONS, http1, put_request, until, v2};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// The configuration of a single member on free ports.
fn config(data: &Path, more: &[&str]) -> quorate::Config {
    let urls =
        ["listen-peer", "listen-client", "advertise-client"].map(|flag| format!("--{flag}-urls=http://127.0.0.1:0"));
    let data = format!("--data-dir={}", data.display());
    quorate::parse_flags(urls.iter().chain([&data]).map(String::as_str).chain(more.iter().copied())).unwrap()
}

async fn single(data: &Path, more: &[&str]) -> Server {
    let server = Server::start(config(data, more)).await.unwrap();
    server.ready().await.unwrap();
    server
}

fn client(server: &Server) -> Client {
    Client::new(quorate_client::Config::to(server.client_urls())).unwrap()
}

fn port(urls: &[String]) -> u16 {
    urls[0].rsplit(':').next().unwrap().parse().unwrap()
}

async fn write(server: &Server, key: &'static str) {
    until("a write succeeds", async || client(server).put(put_request(key, "value")).await.ok()).await;
}

async fn leader(cluster: &LocalCluster) -> usize {
    until("there is a leader", async || {
        let id = client(cluster.member(0).unwrap()).status().await.ok()?.leader;
        (0..3).find(|index| cluster.member(*index).unwrap().member_id() == id)
    })
    .await
}

async fn until_closed(server: &Server) {
    for port in [port(server.client_urls()), port(server.peer_urls())] {
        until("the port is closed", async || TcpStream::connect(("127.0.0.1", port)).err()).await;
    }
}

#[test]
fn three_members_replicate_fail_over_restart_and_report_a_removal() {
    host::run(async |directory, _| {
        let mut cluster = LocalCluster::start(directory, 3, &ELECTIONS).await.unwrap();
        cluster.ready().await.unwrap();
        let old = leader(&cluster).await;
        let other = (old + 1) % 3;
        cluster.stop(old).await.unwrap();
        write(cluster.member(other).unwrap(), "missed").await;

        // Neither a shutdown nor a start needs a quorum.
        for index in 0..3 {
            cluster.stop(index).await.unwrap();
        }
        for index in [0, 0, 1, 2] {
            cluster.restart(index).await.unwrap();
        }
        cluster.ready().await.unwrap();
        let old = cluster.member(old).unwrap();
        testkit::appears(&client(old), "missed").await;

        let remove = async || {
            // The outcome is unknown if the leader removes itself.
            let _ = client(cluster.member(other).unwrap()).member_remove(old.member_id()).await;
            old.failure()
        };
        assert!(matches!(until("the member is removed", remove).await, Failure::Removed));
    });
}

#[test]
fn repeated_shutdowns_with_tls_logins_and_open_connections_release_everything() {
    host::run(async |directory, _| {
        let flags = ["--auto-tls", "--peer-auto-tls", "--bcrypt-cost=4", "--enable-v2"];
        let mut cluster = LocalCluster::start(directory, 3, &flags).await.unwrap();
        cluster.ready().await.unwrap();
        let first = cluster.member(0).unwrap();
        assert!([first.client_urls(), first.peer_urls()].iter().all(|urls| urls[0].starts_with("https://")));
        let mut config = quorate_client::Config::to(first.client_urls()).with_tls(unverified_tls());
        let admin = Client::new(config.clone()).unwrap();
        admin.user_add("root", "secret").await.unwrap();
        admin.user_grant_role("root", "root").await.unwrap();
        admin.auth_enable().await.unwrap();
        config.credentials = Some(Credentials::user("root", "secret"));
        for _ in 0..3 {
            let root = Client::new(config.clone()).unwrap();
            let mut watch =
                root.watch_stream(WatchCreateRequest { key: "k".into(), ..Default::default() }).await.unwrap();
            assert!(watch.recv().await.unwrap().unwrap().created);
            let _handshake = TcpStream::connect(("127.0.0.1", port(&config.endpoints))).unwrap();
            cluster.stop(0).await.unwrap();
            assert!(watch.recv().await.is_err());
            cluster.restart(0).await.unwrap();
            cluster.ready().await.unwrap();
        }
    });
}

#[test]
fn a_leader_with_a_failed_sync_is_replaced_and_can_start_again() {
    host::run(async |directory, disk| {
        let mut cluster = LocalCluster::start(directory, 3, &ELECTIONS).await.unwrap();
        cluster.ready().await.unwrap();
        let index = leader(&cluster).await;
        let (failing, other) = (cluster.member(index).unwrap(), cluster.member((index + 1) % 3).unwrap());
        let client_of_failing = client(failing);
        let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
        let mut watch = client_of_failing.watch_stream(create).await.unwrap();
        assert!(watch.recv().await.unwrap().unwrap().created);
        let lease = client_of_failing.lease_grant(LeaseGrantRequest { id: 0, ttl: 600 }).await.unwrap().id;
        client_of_failing.lease_keep_alive_once(lease).await.unwrap();

        disk.fail_syncs(&directory.join(format!("m{index}/member/log")), Errno::IO);
        let with_timeout = client_of_failing.with_timeout(Some(Duration::from_millis(300)));
        assert!(with_timeout.put(put_request("k", "value")).await.is_err());
        write(other, "after").await;
        assert!(matches!(failing.failed().await, Failure::Disk(_)));
        assert!(
            with_timeout
                .range(RangeRequest { key: "k".into(), serializable: true, ..Default::default() })
                .await
                .is_err()
        );
        let renewal = tokio::time::timeout(Duration::from_millis(300), with_timeout.lease_keep_alive_once(lease));
        assert!(!matches!(renewal.await, Ok(Ok(_))), "no renewal is confirmed");
        assert!(watch.recv().await.is_err(), "no event is sent");
        until_closed(failing).await;
        assert!(matches!(cluster.stop(index).await, Err(Failure::Disk(_))));
        assert_eq!(disk.affected_calls(), 1, "the sync is not retried");

        disk.release();
        cluster.restart(index).await.unwrap();
        testkit::appears(&client(cluster.member(index).unwrap()), "after").await;
    });
}

#[test]
fn a_follower_does_not_acknowledge_an_append_whose_sync_has_failed() {
    host::run(async |directory, disk| {
        let mut cluster = LocalCluster::start(directory, 3, &[]).await.unwrap();
        cluster.ready().await.unwrap();
        let leader = leader(&cluster).await;
        let follower = (leader + 1) % 3;
        cluster.stop((leader + 2) % 3).await.unwrap();
        disk.fail_syncs(&directory.join(format!("m{follower}")), Errno::IO);
        let client = client(cluster.member(leader).unwrap());
        let mut writing = std::pin::pin!(client.put(put_request("k", "value")));
        tokio::select! {
            written = &mut writing => panic!("{written:?}"),
            () = until_closed(cluster.member(follower).unwrap()) => {}
        }
        cluster.stop(leader).await.unwrap();
        assert!(writing.await.is_err());
    });
}

#[test]
fn a_failed_sync_of_the_revision_log_is_final_and_is_reported_while_the_subscriber_hangs() {
    static RESUME: std::sync::Barrier = std::sync::Barrier::new(2);
    struct Hanging;
    impl<S: tracing::Subscriber> Layer<S> for Hanging {
        fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
            if event.metadata().file().unwrap().ends_with("run/fail.rs") {
                RESUME.wait();
                std::panic::resume_unwind(Box::new(()));
            }
        }
    }
    host::run(async |directory, disk| {
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Hanging)).unwrap();
        let server = single(directory, &["--snapshot-count=1"]).await;
        disk.fail_syncs(&directory.join("member/store"), Errno::IO);
        let client = client(&server).with_timeout(Some(Duration::from_millis(300)));
        let fail = async || client.put(put_request("k", "value")).await.err().and_then(|_| server.failure());
        assert!(matches!(until("the member fails", fail).await, Failure::Disk(_)));
        until_closed(&server).await;
        RESUME.wait();
        assert!(matches!(server.shutdown().await, Err(Failure::Disk(_))));
        assert_eq!(disk.affected_calls(), 1, "the sync is not retried");
    });
}

#[test]
fn a_shutdown_waits_for_the_disk_and_continues_after_it_is_cancelled() {
    host::run(async |directory, disk| {
        assert!(matches!(LocalCluster::start(directory, 0, &[]).await, Err(StartError::Config(_))));
        let mut cluster = LocalCluster::start(directory, 1, &[]).await.unwrap();
        cluster.ready().await.unwrap();
        let server = cluster.member(0).unwrap();
        write(server, "first").await;
        let (writer, peer_port) = (client(server), port(server.peer_urls()));
        disk.hang(directory);
        let writing = tokio::spawn(async move { writer.put(put_request("k", "value")).await });
        until("a write hangs", async || (disk.affected_calls() > 0).then_some(())).await;
        writing.abort();
        tokio::select! {
            stopped = cluster.stop(0) => panic!("{stopped:?}"),
            _ = until("the port is closed", async || TcpStream::connect(("127.0.0.1", peer_port)).err()) => {}
        }
        disk.release();
        cluster.restart(0).await.unwrap();
        testkit::appears(&client(cluster.member(0).unwrap()), "first").await;
    });
}

#[test]
fn lost_files_close_the_ports_while_the_disk_hangs() {
    host::run(async |directory, disk| {
        let server = single(directory, &[]).await;
        disk.hang(directory);
        let client = client(&server);
        let writing = tokio::spawn(async move { client.put(put_request("k", "value")).await });
        until("a write hangs", async || (disk.affected_calls() > 0).then_some(())).await;
        std::fs::remove_dir_all(directory.join("member/store")).unwrap();
        assert!(matches!(server.failed().await, Failure::FilesLost { .. }));
        until_closed(&server).await;
        assert!(writing.await.unwrap().is_err());
        disk.release();
    });
}

#[test]
fn a_read_of_damaged_data_stops_only_its_own_member() {
    host::run(async |directory, _| {
        let healthy = single(&directory.join("healthy"), &[]).await;
        let requests = [v2::request("GET /k", &[]), http1::request("POST", "/v3/maintenance/hashkv", &[], "{}")];
        for (number, request) in requests.into_iter().enumerate() {
            let data = directory.join(number.to_string());
            let server = single(&data, &[v2::ENABLE]).await;
            v2::succeed(port(server.client_urls()), "PUT /k value=needle").await;
            // Newer records push it out of memory.
            for _ in 0..12 {
                client(&server).put(put_request("large", vec![7; 1 << 20])).await.unwrap();
            }
            let segment = data.join("member/store/0000000000000001-0000000000000001-00000000.rev");
            let offset = std::fs::read(&segment).unwrap().windows(6).position(|bytes| bytes == b"needle").unwrap();
            std::fs::File::options().write(true).open(segment).unwrap().write_all_at(b"x", offset as u64).unwrap();
            let answer = http1::try_ask(port(server.client_urls()), request).await;
            assert!(answer.ok().is_none_or(|answer| answer.status.is_server_error()));
            let failure = server.shutdown().await.unwrap_err();
            assert!(matches!(failure, Failure::Damage { part: quorate::DataPart::RevisionLog, .. }), "{failure}");
        }
        write(&healthy, "k").await;
    });
}

#[test]
fn a_shutdown_needs_no_free_space() {
    host::run(async |directory, disk| {
        for (part, key) in [("member/log", "first"), ("member/store", "second")] {
            let server = single(directory, &[]).await;
            write(&server, key).await;
            disk.fail_writes(&directory.join(part), Errno::NOSPC);
            let writer = client(&server);
            tokio::spawn(async move { writer.put(put_request("k", "value")).await });
            until("a write is retried", async || (disk.affected_calls() > 1).then_some(())).await;
            server.shutdown().await.unwrap();
            disk.release();
            let server = single(directory, &[]).await;
            testkit::appears(&client(&server), key).await;
        }
    });
}

/// The panics come from the host's subscriber, while the member holds Core or Store, and in a task.
#[test]
fn a_panic_becomes_a_failure() {
    static FILE: Mutex<Option<&str>> = Mutex::new(None);
    struct Panicking;
    impl<S: tracing::Subscriber> Layer<S> for Panicking {
        fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
            if FILE.lock().unwrap().take_if(|file| event.metadata().file().unwrap().ends_with(*file)).is_some() {
                // This skips the panic hook, which would write to stderr.
                std::panic::resume_unwind(Box::new(()));
            }
        }
    }
    host::run(async |directory, _| {
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Panicking)).unwrap();
        for file in ["run/raft_log.rs", "run/reclaim.rs", "tasks/cluster.rs", "rpc/snapshot.rs"] {
            *FILE.lock().unwrap() = Some(file);
            let server = match Server::start(config(directory, &[])).await {
                Ok(server) => server,
                // The first election may run on the thread that starts the member.
                Err(StartError::System { .. }) if file == "run/raft_log.rs" => {
                    assert_eq!(*FILE.lock().unwrap(), None, "the panic has ended the start");
                    continue;
                }
                Err(error) => panic!("{error}"),
            };
            let client = client(&server);
            tokio::spawn(async move { (client.defragment().await.is_ok(), client.snapshot().await.is_ok()) });
            assert!(matches!(server.failed().await, Failure::Panic { .. }), "{file}");
            assert!(server.shutdown().await.is_err());
        }

        // With `Embedded`, a panic in a connection ends only that connection.
        let config = config(directory, &["--enable-pprof"]);
        let member = std::thread::spawn(move || etcd::embed::Embedded::start(&config)).join().unwrap().unwrap();
        let connect = || Client::new(quorate_client::Config::to([member.address().to_string()])).unwrap();
        assert_eq!(http1::get(member.address().port(), "/debug/pprof/cmdline").await.status, 200);
        *FILE.lock().unwrap() = Some("rpc/snapshot.rs");
        let doomed = connect();
        let _snapshot = doomed.snapshot().await;
        until("the connection panics", async || FILE.lock().unwrap().is_none().then_some(())).await;
        connect().put(put_request("k", "value")).await.unwrap();
        assert!(member.failure().is_none());
    });
}

#[test]
fn failed_and_cancelled_starts_release_everything() {
    host::run(async |directory, _| {
        for flag in ["--unknown", "--help", "--heartbeat-interval=0"] {
            assert!(matches!(quorate::parse_flags([flag]), Err(StartError::Config(_))), "{flag}");
        }
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", taken.local_addr().unwrap());
        let refusal = async |flags: &[&str]| Server::start(config(directory, flags)).await.unwrap_err();
        assert!(matches!(refusal(&[&format!("--listen-metrics-urls={url}")]).await, StartError::Listen { .. }));
        let tls = ["--listen-metrics-urls=https://127.0.0.1:0", "--cert-file=missing", "--key-file=missing"];
        assert!(matches!(refusal(&tls).await, StartError::Tls { .. }));

        // The discovery service never answers.
        let discovery = ["--discovery-token=token", &format!("--discovery-endpoints={url}")];
        taken.set_nonblocking(true).unwrap();
        tokio::select! {
            error = refusal(&discovery) => panic!("{error}"),
            _ = until("discovery begins", async || taken.accept().ok()) => {}
        }

        // Nor does the other member of a new cluster.
        let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let members = format!("--initial-cluster=a={url},b=http://{}", silent.local_addr().unwrap());
        let flags = ["--name=a", &format!("--initial-advertise-peer-urls={url}"), &members];
        let data = directory.join("cancelled");
        tokio::select! {
            started = Server::start(config(&data, &flags)) => panic!("{started:?}"),
            _connection = silent.accept() => {}
        }
        assert!(!data.exists());

        let server = single(directory, &[]).await;
        assert!(matches!(refusal(&[]).await, StartError::Locked { .. }));
        let members = client(&server).member_list(Default::default()).await.unwrap().members;
        assert_eq!(members[0].client_urls, server.client_urls(), "port 0 is not advertised");
    });
}

#[test]
fn a_member_shows_nothing_of_another_cluster_or_of_its_host() {
    host::run(async |directory, _| {
        let busy = single(&directory.join("busy"), &[v2::ENABLE]).await;
        let idle = single(&directory.join("idle"), &[v2::ENABLE, "--enable-pprof"]).await;
        let (busy_port, idle_port) = (port(busy.client_urls()), port(idle.client_urls()));
        let first = v2::succeed(busy_port, "POST /queue value=a").await;
        write(&busy, "secret").await;

        assert_eq!(client(&idle).activity(Default::default()).await.unwrap().prefixes, []);
        assert_eq!(http1::get(idle_port, "/v2/stats/store").await.json()["createSuccess"], 0);
        assert!(http1::get(idle_port, "/metrics").await.text().contains("\netcd_debugging_mvcc_keys_total 0\n"));
        assert_eq!(v2::succeed(idle_port, "POST /queue value=a").await, first);
        assert_eq!(http1::get(idle_port, "/debug/vars").await.json()["cmdline"], serde_json::json!([]));
        assert_eq!(http1::get(idle_port, "/debug/pprof/cmdline").await.status, 404);
    });
}
