//! Snapshots from another member: a bbolt image and its metadata.
//!
//! An input is the length of the metadata (four bytes, little endian), the metadata, and the image.

use crate::requests::{apply, valid_requests};
use crate::store_fixture::{empty, read_all};
use bolt::Image;
use member::ids::{Index, Term};

/// Limit on the pairs that are read from a bucket.
const PAIRS_MAX: usize = 10_000;
/// The metadata that etcd 3.5 sends: its v2 store, here with a member and a key.
const V2_STORE: &str = r#"{"Root":{"Children":{
    "0":{"Children":{"members":{"Children":{"1":{"Children":{"raftAttributes":{"Value":"{\"peerURLs\":[]}"}}}}}}},
    "1":{"Children":{"a":{"Path":"/1/a","Value":"1","ExpireTime":"2030-01-01T00:00:00Z"}}}}}}"#;

/// Splits an input into metadata and image.
pub(crate) fn parts(input: &[u8]) -> (&[u8], &[u8]) {
    let Some((length, rest)) = input.split_first_chunk() else { return (&[], input) };
    rest.split_at((u32::from_le_bytes(*length) as usize).min(rest.len()))
}

/// Reads, checks and installs an image.
pub fn image(input: &[u8]) {
    let (metadata, bytes) = parts(input);
    if let Ok(image) = Image::open(&bytes) {
        for name in image.bucket_names().unwrap_or_default() {
            if let Ok(Some(bucket)) = image.bucket(&name) {
                let _ = bucket.get(b"key");
                for pair in bucket.entries().take(PAIRS_MAX) {
                    if pair.is_err() {
                        break;
                    }
                }
            }
        }
    }
    let (_, mut store) = empty();
    // The configuration that the snapshot message would carry.
    let from_image = store::snapshot::Reader::open(&bytes).map(|reader| reader.metadata().roster.conf_state().clone());
    let conf_state = from_image.unwrap_or_else(|_| store.view().conf_state());
    let before = store.applied();
    // Installing must be safe even if this check rejects the image.
    let _ = store::snapshot::check(&bytes, metadata);
    match store.install_with(&bytes, Index(50), Term(3), conf_state, metadata) {
        Ok(()) => {
            assert_eq!(store.applied(), (Index(50), Term(3)));
            read_all(&store);
            for request in valid_requests() {
                if apply(&mut store, &request).is_err() {
                    return;
                }
            }
        }
        Err(_) => assert_eq!(store.applied(), before, "a snapshot that is refused changes nothing"),
    }
}

/// A snapshot with a few keys, a lease and some history.
pub fn seeds() -> Vec<Vec<u8>> {
    let (_, mut store) = empty();
    let mut seeds = Vec::new();
    for request in valid_requests() {
        apply(&mut store, &request).expect("a valid request");
        if seeds.is_empty() || store.applied().0 == Index(9) {
            let plan = store.view().image().expect("the disk has no faults");
            let metadata = plan.snapshot_data().expect("the disk has no faults");
            let mut seed = [&(metadata.len() as u32).to_le_bytes(), &metadata[..]].concat();
            plan.write(&mut |bytes| {
                seed.extend_from_slice(bytes);
                Ok(())
            })
            .expect("writing to memory succeeds");
            let (metadata, image) = parts(&seed);
            store::snapshot::check(&image, metadata).expect("the image matches its metadata");
            seeds.push(seed);
        }
    }
    let of_etcd = [&(V2_STORE.len() as u32).to_le_bytes(), V2_STORE.as_bytes(), parts(&seeds[0]).1].concat();
    seeds.push(of_etcd);
    seeds
}
