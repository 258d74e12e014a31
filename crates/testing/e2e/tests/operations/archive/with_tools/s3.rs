//! Archives in MinIO. Every command has the endpoint on loopback, and none may use the credentials of a cloud instance.

use super::proxy::{Fault, Proxy};
use crate::archive::support::*;
use std::time::Duration;
use testkit::certificates::{authority, sign};
use testkit::load::Load;
use testkit::{Member, Ports, http1, our_program, project_root, put, until, within};

/// The credentials and the bucket are those of backup.md.
const USER: &str = "KEY-ID";
const SECRET: &str = "SECRET-KEY";
const BUCKET: &str = "backups";
const FAULTS: [Fault; 5] =
    [Fault::Status(500), Fault::Reset, Fault::Status(503), Fault::LostResponse, Fault::Status(429)];

/// An archive in the bucket of a new server.
pub struct Bucket {
    pub server: Member,
    archive: Archive,
    ports: Ports,
}

impl Bucket {
    pub async fn start(is_secure: bool) -> Bucket {
        testkit::tier::require("with_tools");
        let program = project_root().join(".cache/minio/bin/minio");
        assert!(program.is_file(), "{} is missing: `cargo x check --only with-tools` installs it", program.display());
        let (archive, ports) = (Archive::in_bucket(&format!("s3://{BUCKET}/some/prefix")), Ports::reserve());
        let mut server = Member::new("minio", program, &archive.directory, ports.port(0), 0);
        std::fs::create_dir_all(server.data.join(BUCKET)).expect("a directory");
        server.working_directory = Some(archive.directory.to_owned());
        server.flags(&["server", "minio", "--address", &server.endpoint(), "--certs-dir", "."]);
        // With these settings, the server contacts no other host.
        let off = ["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off"));
        let user = [("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)];
        server.environment.extend(off.into_iter().chain(user).map(|(name, value)| (name.into(), value.into())));
        server.environment.push(("HOME".into(), archive.directory.display().to_string()));
        if is_secure {
            let authority = authority(&archive.directory);
            let pair = sign(&authority, "minio", &["127.0.0.1"]);
            for (from, to) in
                [(pair.certificate, "public.crt"), (pair.key, "private.key"), (authority.certificate(), "bundle.pem")]
            {
                std::fs::copy(from, archive.directory.join(to)).expect("a file");
            }
        }
        server.start();
        server.logged("API: ").await;

        let endpoint = format!("{}://{}", if is_secure { "https" } else { "http" }, server.endpoint());
        let mut bucket = Bucket { server, archive, ports };
        for (name, value) in [("ENDPOINT_URL", &*endpoint), ("ACCESS_KEY_ID", USER), ("SECRET_ACCESS_KEY", SECRET)] {
            bucket.set(name, value);
        }
        bucket
    }

    /// Sets `AWS_NAME` for later commands.
    fn set(&mut self, name: &str, value: &str) {
        self.archive.environment.push((format!("AWS_{name}"), value.to_owned()));
    }

    /// Later commands connect through the proxy.
    async fn proxy(&mut self) -> Proxy {
        self.set("ENDPOINT_URL", &format!("http://127.0.0.1:{}", self.ports.port(1)));
        Proxy::start(self.ports.port(1), self.server.client_port).await
    }
}

#[tokio::test]
async fn more_than_a_thousand_objects_survive_errors_and_are_removed_by_retention() {
    let ((cluster, client), mut bucket) = (single(our_program()).await, Bucket::start(false).await);
    let (proxy, archive) = (bucket.proxy().await, &bucket.archive);
    let mut archiver = archive.start(&endpoints(&cluster), "--interval 10ms").await;
    let load = Load::paced(quorate_client::Config::to([endpoints(&cluster)]), "load", 1, Duration::from_millis(5));
    for (round, fault) in (1..=22).zip(FAULTS.iter().cycle()) {
        proxy.faults().next.extend([*fault; 2]);
        archiver.reaches("uploads_total", f64::from(round * 50)).await;
    }
    proxy.faults().others = Fault::Reset;
    archiver.logged("the store has failed").await;
    load.wait_for_writes(200).await;
    proxy.faults().others = Fault::None;
    load.stop().await;
    let last = put_stored(&client, &archiver, "last", "").await;
    archiver.stop().await;

    let report = archive.etcdutl("verify -w json").await.json();
    assert!(number(&report["objects"]) > 1_000 && number(&report["hashes"]) > 0, "{report}");
    assert_eq!(archive.ranges().await.len(), 1);
    for revision in [2, last / 3, last / 2, last] {
        proxy.faults().next.extend(FAULTS.iter().flat_map(|fault| [*fault, Fault::None, Fault::None]));
        archive.expect(&format!("--rev {revision}"), &client, revision).await;
    }

    proxy.faults().next.clear();
    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s")).await;
    let has_expired = async || {
        archive.etcdutl("prune --yes --retain 1s").await;
        (archive.ranges().await.iter().map(|range| number(&range["snapshots"])).sum::<i64>() == 1).then_some(())
    };
    archiver.reaches("snapshots_total", 1.0).await;
    until("only the new snapshot is left", has_expired).await;
    archiver.stop().await;
    let report = archive.etcdutl("verify -w json").await.json();
    assert!(number(&report["objects"]) < 100 && report["snapshots"] == 1, "{report}");
    archive.expect("", &client, last).await;
}

#[tokio::test]
async fn an_upload_that_hangs_is_repeated() {
    let ((cluster, client), mut bucket) = (single(our_program()).await, Bucket::start(false).await);
    let (proxy, archive) = (bucket.proxy().await, &bucket.archive);
    let archiver = archive.start(&endpoints(&cluster), FAST).await;
    proxy.faults().next.push_back(Fault::Hang);
    until("a request hangs", async || proxy.faults().next.is_empty().then_some(())).await;
    let revision = put(&client, "k", "v").await;
    let mut is_stored = async || (archiver.metric("restorable_revision").await >= revision as f64).then_some(());
    within("the write is stored", 3 * testkit::TIMEOUT, &mut is_stored).await;
    archive.expect("", &client, revision).await;
}

#[tokio::test]
async fn a_long_outage_is_unhealthy_and_a_stop_during_it_fails() {
    let ((cluster, client), mut bucket) = (single(our_program()).await, Bucket::start(false).await);
    let (proxy, archive) = (bucket.proxy().await, &bucket.archive);
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    proxy.faults().others = Fault::Status(503);
    put(&client, "k", "v").await;
    let port = archiver.process.client_port;
    let mut unhealthy = async || Some(http1::get(port, "/health").await).filter(|answer| answer.status == 503);
    let answer = within("the archiver is unhealthy", 2 * testkit::TIMEOUT, &mut unhealthy).await;
    assert_eq!(answer.json()["health"], "false");
    assert!(archiver.metric("age_seconds").await >= 60.0);
    archiver.process.signal(rustix::process::Signal::TERM);
    assert_eq!(archiver.process.ended().await.status.code(), Some(1));
}

#[tokio::test]
async fn https_works_and_wrong_settings_are_explained() {
    let ((cluster, client), mut bucket) = (single(our_program()).await, Bucket::start(true).await);
    bucket.set("CA_BUNDLE", "bundle.pem");
    let archive = &bucket.archive;
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    let revision = put_stored(&client, &archiver, "k", "v").await;
    archiver.stop().await;
    archive.expect("", &client, revision).await;

    for command in
        ["etcdutl archive list".to_owned(), format!("etcdctl --endpoints {} archive run", endpoints(&cluster))]
    {
        for (settings, location, code, cause) in [
            ("AWS_SECRET_ACCESS_KEY=wrong-secret", "$ARCHIVE", 1, "signature"),
            ("", "s3://absent/prefix", 1, "bucket"),
            ("-u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY", "$ARCHIVE", 128, "--cloud-credentials"),
            ("-u AWS_CA_BUNDLE", "$ARCHIVE", 1, "certificate"),
        ] {
            let ran = archive.shell(&format!("{settings} {command} {location}")).await;
            assert!(ran.expect(code, &[]).stderr.to_lowercase().contains(cause), "{ran:?}");
            assert!(!ran.stderr.contains(SECRET) && !ran.stderr.contains("wrong-secret"), "{ran:?}");
        }
    }
}

#[tokio::test]
async fn https_goes_through_a_proxy_unless_the_host_is_excluded() {
    let ((cluster, client), mut bucket) = (single(our_program()).await, Bucket::start(true).await);
    let port = bucket.ports.port(1);
    super::tunnel::start(port, bucket.server.client_port).await;
    bucket.set("CA_BUNDLE", "bundle.pem");
    let archive = &mut bucket.archive;
    archive.set(&["HTTPS_PROXY"], &format!("http://user:right%40password@127.0.0.1:{port}"));
    archive.round_trip(&cluster, &client).await;

    archive.set(&["HTTPS_PROXY"], &format!("http://user:wrong-password@127.0.0.1:{port}"));
    let ran = archive.shell("NO_PROXY=other.invalid etcdutl archive list $ARCHIVE").await;
    ran.expect(1, &["407 Proxy Authentication Required", "HTTPS_PROXY"]);
    assert!(!format!("{ran:?}").contains("wrong-password"), "{ran:?}");
    for excluded in ["NO_PROXY=other.invalid,127.0.0.1", "no_proxy=127.0.0.0/8", "NO_PROXY='*'"] {
        archive.shell(&format!("{excluded} etcdutl archive list $ARCHIVE")).await.expect(0, &[]);
    }
}
