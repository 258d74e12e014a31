//! Renewal and rotation.

use super::{Setup, connect, probe};
use quorate_client::{Client, Config, Error, Tls};
use std::cell::Cell;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use testkit::certificates::client_tls;
use testkit::{Member, TIMEOUT, command, until};
use tls::Pair;

/// The pause between two rounds of the load.
const PAUSE: Duration = Duration::from_millis(50);

/// Waits until a member has issued the certificate in this file `count` times.
async fn issued(member: &Member, file: &str, count: usize) {
    let mut seen = 0;
    let last = member.log.line_where("the last renewal", |line| {
        seen += usize::from(line.contains("\"issued a certificate\"") && line.contains(file));
        seen == count
    });
    last.await;
}

/// Makes one request to the peer port, on a new connection.
async fn call_peer(member: &Member, tls: Tls) -> Result<String, Error> {
    let mut config = Config::to([member.peer_url()]).with_tls(tls);
    config.connect_timeout = TIMEOUT;
    let call = async || Client::new(config.clone())?.version_page().await;
    // The test may read the key and the certificate while a member replaces them.
    until("the files match", async || Some(call().await).filter(|result| !matches!(result, Err(Error::Tls(_))))).await
}

/// Writes through each member as `app`, on an open and on a new connection, and connects to each peer port with the
/// certificate of another member. A failed write panics. Returns the errors of connections, which are not retried.
async fn load(setup: &Setup, is_done: &Cell<bool>) -> Vec<Error> {
    let client = |member: &Member| connect(member.client_url(), setup.tls("hosts/app"));
    let (mut open, mut certificate) = (Vec::new(), String::new());
    let (mut errors, mut revision) = (Vec::new(), 1);
    while !is_done.get() {
        // The application connects again when it gets a new folder.
        let current = std::fs::read_to_string(setup.path("hosts/app/cert.pem")).expect("the file exists");
        if current != certificate {
            open = setup.cluster.members.iter().map(client).collect::<Vec<Client>>();
            certificate = current;
        }
        for (number, member) in setup.cluster.members.iter().enumerate() {
            for writer in [&open[number], &client(member)] {
                revision += 1;
                assert_eq!(writer.kv().put("/app/key", "value").await.expect("no write fails"), revision);
            }
            errors.extend(open[number].version_page().await.err());
            errors.extend(call_peer(member, setup.peer_tls((number + 1) % open.len())).await.err());
        }
        tokio::time::sleep(PAUSE).await;
    }
    errors
}

/// Rotates the authorities, and updates the hosts one by one. The application gets its folder in between.
pub(super) async fn rotate(setup: &Setup) {
    setup.admin("cp -r cluster/app old; etcdutl cluster rotate").await;
    for is_finished in [false, true] {
        for number in 0..3 {
            if !is_finished && number == 2 {
                setup.refused("etcdutl cluster rotate --finish", " m3 (").await;
            }
            setup.update_host(number).await;
            if number == 1 {
                // This blocks the load, which would otherwise read half of the files.
                command::copy(&setup.path("cluster/app"), &setup.path("hosts"));
            }
        }
        // Only the new authority is trusted at the end.
        let old = client_tls(setup.path("hosts/app/ca.pem"), &setup.pair("old"));
        for member in &setup.cluster.members {
            let is_refused = async || connect(member.client_url(), old.clone()).version_page().await.is_err();
            until("the member has read its authorities", async || (is_refused().await == is_finished).then_some(()))
                .await;
        }
        if !is_finished {
            let finish = async || match setup.try_as("admin", "etcdutl cluster rotate --finish").await {
                Err(refusal) if refusal.contains("still use") => None,
                result => Some(result.expect("all hosts have their files")),
            };
            until("the application has connected with its new certificate", finish).await;
        }
    }
}

/// Returns the connections that have failed.
async fn renew_and_rotate_under_load(title: &str, lifetime: &str) -> Vec<Error> {
    let setup = Setup::start(title, 3, &format!("--cert-lifetime {lifetime}")).await;
    setup.admin("etcdutl cluster add-client app --prefix /app/; cp -r cluster/app hosts").await;
    let is_done = Cell::new(false);
    let operate = async {
        rotate(&setup).await;
        for member in &setup.cluster.members {
            // The first certificate and the two of the rotation are not renewals.
            for file in ["server.pem", "peer.pem"] {
                issued(member, file, 13).await;
            }
        }
        is_done.set(true);
    };
    let (errors, ()) = tokio::join!(load(&setup, &is_done), operate);
    setup.cluster.wait_until_consistent().await;
    errors
}

#[tokio::test]
async fn no_write_fails_during_ten_renewals_and_a_rotation() {
    let errors = renew_and_rotate_under_load("setup-renewals", "2s").await;
    // A stall of the machine can outlast a certificate.
    assert!(errors.iter().all(|error| error.to_string().contains("expired")), "{errors:#?}");
}

#[cfg(feature = "all")]
mod timed {
    #[tokio::test]
    async fn no_connection_fails_during_ten_renewals_and_a_rotation() {
        assert_eq!(super::renew_and_rotate_under_load("setup-renewals-timed", "4s").await, []);
    }
}

#[tokio::test]
async fn expired_damaged_and_deleted_certificates_are_replaced_without_a_quorum() {
    let mut setup = Setup::start("setup-expired", 3, "--cert-lifetime 2s").await;
    // A member whose log ends with a change of permissions serves no client without a quorum.
    for _ in 0..2 {
        setup.cluster.members[0].client().kv().put("key", "value").await.expect("a put");
    }
    setup.cluster.crash_all();
    // Without a quorum, the client port opens after three election timeouts.
    setup.page.run("sed -i '/^election-timeout/s/5000/500/' hosts/m1/etcd.yaml").await;
    let pair =
        Pair { certificate: setup.path("hosts/m1/tls/server.pem"), key: setup.path("hosts/m1/tls/server-key.pem") };
    // The member may have been killed between the two files.
    let expiry = UNIX_EPOCH + Duration::from_secs(pair.read().map_or(0, |(_, info)| info.not_after.unsigned_abs() + 1));
    until("the certificate has expired", async || (SystemTime::now() > expiry).then_some(())).await;
    for fault in ["true", "echo damaged | tee hosts/m1/tls/*-key.pem", "rm -r hosts/m1/tls"] {
        setup.page.run(fault).await;
        setup.cluster.members[0].start();
        let member = &setup.cluster.members[0];
        let client = connect(member.client_url(), setup.tls("cluster/admin"));
        let page = until("the client port accepts a connection", async || client.metrics_page().await.ok()).await;
        assert!(page.text.contains("etcd_server_has_leader 0"), "{fault}");
        assert!(page.text.contains("quorate_tls_certificate_renewal_due_seconds{"), "{fault}");
        until("the peer port accepts a connection", async || call_peer(member, setup.peer_tls(0)).await.ok()).await;
        setup.cluster.members[0].crash();
    }
}

#[tokio::test]
async fn the_end_of_a_rotation_names_the_applications_with_old_certificates() {
    let setup = Setup::start("setup-stragglers", 1, "").await;
    let port = setup.cluster.members[0].client_port;
    let add = "for it in billing cron shop; do etcdutl cluster add-client $it --prefix /app/; done; cp -r cluster old";
    setup.admin(add).await;
    let _open = probe::open(port, &setup.pair("old/billing")).await.expect("a connection");
    setup.expect_access("shop").await;
    setup.admin("etcdutl cluster rotate").await;
    setup.update_host(0).await;
    for folder in ["billing", "../old/cron", "shop"] {
        setup.expect_access(folder).await;
    }
    let expect_named = |output: String| {
        let line = output.lines().find(|line| line.contains("still use")).expect(&output);
        assert!(line.contains("billing") && line.contains("cron") && !line.contains("shop"), "{output}");
    };

    let read = "cksum cluster/*/authority/*.pem cluster/*/ca.pem";
    let before = setup.admin(read).await;
    expect_named(setup.try_as("admin", "etcdutl cluster rotate --finish").await.expect_err("a refusal"));
    assert_eq!(setup.admin(read).await, before);

    expect_named(setup.admin("etcdutl cluster rotate --finish --skip-clients").await);
    setup.update_host(0).await;
    probe::expect_refused(port, &setup.pair("old/cron"), "").await;
    setup.expect_access("cron").await;
}
