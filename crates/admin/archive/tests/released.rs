//! An archive of each released format opens in this build.
//!
//! `fixtures/v1` was recorded from etcd 3.7.4: a plain timeline, and after a gap an encrypted one. `states.txt` has
//! what etcd's own `etcdctl get` returned at each revision. The secret key protects nothing else.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use archive::read::{Archive, Options, Source, Target};
use archive::{Credentials, Identities, Location, Time};
use proto::mvccpb::KeyValue;

const LEASE: i64 = 0x694d_a2c2_3a80_7f12;

fn fixture() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/v1")
}

fn options() -> Options {
    let identities = Identities::read(&fixture().join("test-identity.txt")).unwrap();
    Options {
        identities,
        timeline: None,
        temp_dir: std::env::temp_dir(),
        progress: Arc::new(drop),
        warn: Arc::new(drop),
    }
}

async fn open(options: Options) -> Archive {
    let location = Location::open(fixture().to_str().unwrap(), Credentials::Environment).unwrap();
    Archive::open(location, options).await.unwrap()
}

async fn source(path: &Path) -> Source {
    Source::open(path.to_str().unwrap(), Credentials::Environment, options()).await.unwrap()
}

/// A line of `states.txt`.
async fn state(path: &Path, target: Target) -> String {
    let (keys, point) = source(path).await.keys(&quorate_client::range::prefix_range(b""), target).await.unwrap();
    let word = |KeyValue { key, value, create_revision, mod_revision, version, lease }: &KeyValue| {
        format!(" {}={},{create_revision},{mod_revision},{version},{lease:x}", key.escape_ascii(), value.escape_ascii())
    };
    format!("{}{}", point.revision, keys.iter().map(word).collect::<String>())
}

#[tokio::test]
async fn every_revision_is_restored_with_its_leases_and_users() {
    let (dir, mut archive) = (tempfile::tempdir().unwrap(), open(options()).await);
    let states = std::fs::read_to_string(fixture().join("states.txt")).unwrap();
    assert_eq!(states.lines().count(), 8);
    for (revision, expected) in (3..).zip(states.lines()) {
        let (target, file) = (Target::Revision(revision), dir.path().join(format!("{revision}.db")));
        let restored = archive.restore(target, &file, Duration::from_secs(1)).await.unwrap();
        assert_eq!(revision as u64 + restored.bump_revision, 1_000_000_010);
        assert_eq!(state(&fixture(), target).await, expected);
        assert_eq!(state(&file, Target::Newest).await, expected);

        let image = std::fs::read(&file).unwrap();
        let metadata = store::snapshot::Reader::open(&image).unwrap().metadata().clone();
        assert_eq!(metadata.leases.get(LEASE).map(|it| it.ttl_seconds()), expected.contains("leased").then_some(3600));
        assert_eq!(metadata.auth.users().map(|user| &user.name[..]).collect::<Vec<_>>(), [b"alice"]);
    }
}

#[tokio::test]
async fn times_hashes_and_versions_are_read() {
    let time = |text| Target::Time(Time::parse(text).unwrap());
    assert!(state(&fixture(), time("2026-12-29T14:35:50Z")).await.starts_with("6 "));
    let verified = open(options()).await.verify().await.unwrap();
    assert_eq!((verified.hashes, verified.hashed_revision, verified.problems), (2, 10, vec![]));

    let all = quorate_client::range::prefix_range(b"");
    let (found, _) = source(&fixture()).await.versions(&all, Target::Newest, 100).await.unwrap();
    let versions: Vec<_> = found.versions.iter().map(|it| (it.kv.mod_revision, it.time.is_some())).collect();
    assert_eq!(versions.iter().map(|it| it.0).collect::<Vec<_>>(), [10, 9, 8, 7, 7, 6, 6, 6, 5, 4, 3]);
    assert_eq!(versions.iter().filter(|it| !it.1).map(|it| it.0).collect::<Vec<_>>(), [8, 4, 3]);
}

#[tokio::test]
async fn without_the_key_an_older_timeline_is_not_taken_for_the_newest() {
    let dir = tempfile::tempdir().unwrap();
    let mut archive = open(Options { identities: Identities::default(), ..options() }).await;
    let error = archive.restore(Target::Newest, &dir.path().join("a.db"), Duration::MAX).await.unwrap_err().to_string();
    assert!(error.contains("--identity") && error.ends_with("(--rev 7)"), "{error}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

/// The first cluster had two archivers in turn. The second cluster was restored from its revision 2.
#[tokio::test]
async fn records_give_the_retention_and_connect_the_histories() {
    let path = fixture().with_file_name("v1-records");
    let location = Location::open(path.to_str().unwrap(), Credentials::Environment).unwrap();
    let plan = archive::prune::Plan::new(&location, None, None).await.unwrap();
    assert_eq!(plan.histories.iter().map(|it| it.retain.to_string()).collect::<Vec<_>>(), ["90d", "forever"]);

    let all = quorate_client::range::prefix_range(b"");
    let (found, _) = source(&path).await.versions(&all, Target::Newest, 100).await.unwrap();
    assert_eq!(found.versions.iter().map(|it| &it.kv.value).collect::<Vec<_>>(), ["later", "kept"]);
}

/// The archiver recorded `forever`, and a prune has shortened that.
#[tokio::test]
async fn a_limit_shortens_the_retention() {
    let path = fixture().with_file_name("v1-limits");
    let location = Location::open(path.to_str().unwrap(), Credentials::Environment).unwrap();
    let plan = archive::prune::Plan::new(&location, None, None).await.unwrap();
    assert_eq!(plan.histories.iter().map(|it| it.retain.to_string()).collect::<Vec<_>>(), ["36500d"]);
}
