//! Archives in Azurite, Microsoft's emulator of Azure. Every command has a key, and the endpoint on loopback.

use crate::archive::support::*;
use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use testkit::{Member, Ports, http1, our_program, project_root};

const ACCOUNT: &str = "quorate";
const KEY: &[u8] = b"the key of the account";

/// Starts a server with an empty container.
async fn start(port: u16) -> (Member, Archive) {
    testkit::tier::require("with_tools");
    let program = project_root().join(".cache/azurite/node_modules/.bin/azurite-blob");
    assert!(program.is_file(), "{} is missing: `cargo x check --only with-tools` installs it", program.display());
    let (mut archive, key) = (Archive::in_bucket("az://backups/some/prefix"), BASE64_STANDARD.encode(KEY));
    let mut server = Member::new("azurite", program, &archive.directory, port, 0);
    server.working_directory = Some(archive.directory.to_owned());
    server.flags(&["--blobHost", "127.0.0.1", "--blobPort", &port.to_string()]);
    server.flags(&["--disableTelemetry", "--inMemoryPersistence"]);
    server.environment.push(("AZURITE_ACCOUNTS".into(), format!("{ACCOUNT}:{key}")));
    server.start();
    server.logged("successfully listens").await;

    let path = format!("/{ACCOUNT}/backups");
    let signed = format!("PUT{}x-ms-version:2023-11-03\n/{ACCOUNT}{path}\nrestype:container", "\n".repeat(12));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY), signed.as_bytes());
    let login = format!("SharedKey {ACCOUNT}:{}", BASE64_STANDARD.encode(signature));
    let headers = [("x-ms-version", "2023-11-03"), ("authorization", login.as_str())];
    let answer = http1::ask(port, http1::request("PUT", &format!("{path}?restype=container"), &headers, "")).await;
    assert_eq!(answer.status, 201, "{}", answer.text());

    archive.set(&["AZURE_STORAGE_ENDPOINT"], &format!("http://127.0.0.1:{port}/{ACCOUNT}"));
    archive.set(&["AZURE_STORAGE_ACCOUNT_NAME"], ACCOUNT);
    archive.set(&["AZURE_STORAGE_ACCOUNT_KEY"], &key);
    (server, archive)
}

#[tokio::test]
async fn a_container_is_written_restored_and_expired_and_needs_its_key() {
    let ports = Ports::reserve();
    let ((cluster, client), (_server, archive)) = (single(our_program()).await, start(ports.port(0)).await);
    let revision = archive.round_trip(&cluster, &client).await;
    let first = archive.ranges().await[0]["timeline"].clone();

    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s")).await;
    let has_expired = async || {
        archive.etcdutl("prune --yes --retain 1s").await;
        archive.ranges().await.iter().all(|range| range["timeline"] != first).then_some(())
    };
    archiver.reaches("snapshots_total", 1.0).await;
    testkit::until("the first timeline is removed", has_expired).await;
    archiver.stop().await;
    archive.expect("", &client, revision).await;
    archive.verify().await;

    let wrong = BASE64_STANDARD.encode("another key");
    let ran = archive.shell(&format!("AZURE_STORAGE_ACCOUNT_KEY={wrong} etcdutl archive list $ARCHIVE")).await;
    assert!(!ran.expect(1, &["AuthorizationFailure"]).stderr.contains(&wrong), "{ran:?}");
    archive.shell("etcdutl archive list az://absent").await.expect(1, &["ContainerNotFound"]);
}
