//! Archives: a chunk of changes whose hash is right, after a valid snapshot.
//!
//! An input is the number of revisions that the chunk's name claims (one byte), and its content. The objects are written
//! as `docs/format.md` describes them, without the archiver. The input is also parsed as a time.

use std::sync::{Arc, LazyLock};

use archive::read::{Archive, Options, Source, Target};
use archive::{Credentials, Identities, Location, Time};
use prost::Message;
use prost::encoding::{bytes as field, int64};
use proto::mvccpb::{Event, KeyValue};
use sha2::{Digest, Sha256};

const TIMELINE: &str = "etcd-archive/v1/1/20260101T000000Z-00000000";

/// A snapshot, and its revision.
static SNAPSHOT: LazyLock<(Vec<u8>, i64)> = LazyLock::new(|| {
    let image = crate::snapshot::parts(&crate::snapshot::seeds()[0]).1.to_vec();
    let revision = store::snapshot::position(&image).expect("the seed is valid").revision;
    (image, revision)
});

/// Verifies the archive, and reads its keys and versions.
pub fn read(input: &[u8]) {
    let _ = Time::parse(&String::from_utf8_lossy(input));
    let Some((&revisions, chunk)) = input.split_first() else { return };
    let (dir, (image, first)) = (tempfile::tempdir().expect("a directory"), &*SNAPSHOT);
    std::fs::create_dir_all(dir.path().join(TIMELINE)).expect("a directory");
    let (last, mut manifest) = (first + i64::from(revisions), Vec::new());
    int64::encode(1, &(image.len() as i64), &mut manifest);
    for (label, content) in [
        ("part-1000-0".to_owned(), &image[..]),
        (format!("snapshot-1000-1-{first}-1"), &manifest),
        (format!("changes-{last}-2000-9000"), chunk),
    ] {
        let (path, object) =
            (format!("{TIMELINE}/0000000000-{label}"), zstd::bulk::compress(content, 1).expect("zstd"));
        let hash = Sha256::digest([path.as_bytes(), b"\n", &object].concat());
        let hash: String = hash[..16].iter().map(|byte| format!("{byte:02x}")).collect();
        std::fs::write(dir.path().join(format!("{path}-{hash}.zst")), object).expect("a file");
    }
    let (temp_dir, location) = (dir.path().to_owned(), dir.path().to_str().expect("the path is text"));
    let options = Options {
        identities: Identities::default(),
        timeline: None,
        temp_dir,
        progress: Arc::new(drop),
        warn: Arc::new(drop),
    };
    tokio::runtime::Builder::new_current_thread().build().expect("a runtime").block_on(async {
        let archive = Archive::open(Location::open(location, Credentials::Environment).unwrap(), options.clone());
        let is_valid = archive.await.unwrap().verify().await.expect("the store works").problems.is_empty();
        assert!(is_valid || input != seeds()[0], "the description of the format is right");
        let mut source = Source::open(location, Credentials::Environment, options).await.unwrap();
        let all = ("\0".into(), "\0".into());
        match source.keys(&all, Target::Newest).await {
            Ok((keys, point)) => assert!(point.revision == last && keys.iter().all(|kv| kv.mod_revision <= last)),
            Err(error) => assert!(!is_valid, "a verified archive is readable: {error}"),
        }
        let _ = source.versions(&all, Target::Time(Time(5000)), 3).await;
    });
}

/// Two revisions with a mark, without and with a hash.
pub fn seeds() -> Vec<Vec<u8>> {
    let (first, mut chunk) = (SNAPSHOT.1, vec![2]);
    for (r#type, key, revision) in [(0, "a", first + 1), (0, "b", first + 1), (1, "a", first + 2)] {
        let put = KeyValue { create_revision: revision, version: 1, lease: 7, ..KeyValue::default() };
        let kv =
            KeyValue { key: key.into(), mod_revision: revision, ..if r#type == 0 { put } else { KeyValue::default() } };
        field::encode(1, &Event { r#type, kv: Some(kv), prev_kv: None }.encode_to_vec(), &mut chunk);
    }
    let message = |numbers: [i64; 3]| {
        let mut message = Vec::new();
        (1..).zip(numbers).for_each(|(tag, number)| int64::encode(tag, &number, &mut message));
        message
    };
    int64::encode(2, &first, &mut chunk);
    field::encode(4, &message([first + 2, 1000, 2000]), &mut chunk);
    let mut hashed = chunk.clone();
    field::encode(6, &message([first + 2, first + 1, 1]), &mut hashed);
    vec![chunk, hashed, b"2026-12-28 14:05 +01:00".to_vec(), b"10m ago".to_vec()]
}
