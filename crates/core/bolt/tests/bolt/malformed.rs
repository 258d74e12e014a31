//! Reading arbitrary bytes terminates, without a panic or a large allocation.

use bolt::{Error, Image, Planner};

const PAGE: usize = 1024;

/// An image with every kind of page: branches of two levels, overflow, inline and tree buckets.
fn valid_image() -> Vec<u8> {
    let pairs: Vec<(Vec<u8>, Vec<u8>)> = (0..600u32)
        .map(|number| (format!("key {number:06}").into_bytes(), vec![3; if number == 77 { 3000 } else { 20 }]))
        .collect();
    let mut planner = Planner::with_page_bytes(PAGE);
    planner.bucket(b"empty").unwrap();
    planner.bucket(b"key").unwrap();
    for (key, value) in &pairs {
        planner.entry(key.len(), value.len()).unwrap();
    }
    let mut image = Vec::new();
    let mut writer = planner
        .finish()
        .write(|bytes| {
            image.extend_from_slice(bytes);
            Ok(())
        })
        .unwrap();
    writer.bucket(b"empty").unwrap();
    writer.bucket(b"key").unwrap();
    for (key, value) in &pairs {
        writer.entry(key, value).unwrap();
    }
    writer.finish().unwrap();
    image
}

/// Reads the whole image. Returns the number of pairs, or the first error.
fn read_all(image: &[u8]) -> Result<usize, Error> {
    let image = Image::open(&image)?;
    let mut count = 0;
    for name in image.bucket_names()? {
        let bucket = image.bucket(&name)?.ok_or_else(|| Error::NotADatabase("a bucket is gone".into()))?;
        bucket.get(b"key 000300")?;
        for pair in bucket.entries() {
            pair?;
            count += 1;
            assert!(count < 100_000, "the walk does not terminate");
        }
    }
    Ok(count)
}

/// Sets a field in both meta pages and updates their checksums.
fn set_meta(image: &mut [u8], at: usize, value: u64) {
    for page in 0..2 {
        let meta = &mut image[page * PAGE + 16..page * PAGE + 80];
        meta[at..at + 8].copy_from_slice(&value.to_le_bytes());
        let check = meta[..56]
            .iter()
            .fold(0xcbf29ce484222325u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100000001b3));
        meta[56..64].copy_from_slice(&check.to_le_bytes());
    }
}

#[test]
fn the_valid_image_is_readable() {
    assert_eq!(read_all(&valid_image()).unwrap(), 600);
}

#[test]
fn one_valid_meta_page_is_enough() {
    for page in 0..2 {
        let mut image = valid_image();
        image[page * PAGE..(page + 1) * PAGE].fill(0x55);
        assert_eq!(read_all(&image).unwrap(), 600);
    }
    let mut image = valid_image();
    image[..2 * PAGE].fill(0x55);
    assert!(matches!(read_all(&image), Err(Error::NotADatabase(_))));
}

#[test]
fn a_truncated_image_is_an_error() {
    let image = valid_image();
    for len in (0..image.len()).step_by(97).chain([1, 15, 16, 79, 80, 1023, image.len() - 1]) {
        assert!(
            matches!(read_all(&image[..len]), Err(Error::NotADatabase(_) | Error::Truncated { .. })),
            "cut to {len}"
        );
    }
}

#[test]
fn random_corruption_never_panics_and_is_often_detected() {
    let valid_image = valid_image();
    let mut rng = fastrand::Rng::with_seed(7);
    let mut errors = 0;
    for round in 0..8000 {
        let mut image = valid_image.clone();
        for _ in 0..1 + round % 4 {
            // Half of the corruption targets page headers and element tables.
            let page = rng.usize(..image.len() / PAGE);
            let at = page * PAGE + if rng.usize(..2) == 0 { rng.usize(..64) } else { rng.usize(..PAGE) };
            image[at] = [image[at] ^ (1 << rng.usize(..8)), 0, 0xff, rng.u8(..)][rng.usize(..4)];
        }
        if let Err(error) = read_all(&image) {
            assert!(!error.to_string().is_empty());
            errors += 1;
        }
    }
    assert!(errors > 1200, "{errors}");
}

#[test]
fn an_invalid_root_is_an_error_that_names_the_page() {
    for root in [0, 1, 2, 1 << 20, u64::MAX] {
        let mut image = valid_image();
        set_meta(&mut image, 16, root);
        let error = read_all(&image).unwrap_err();
        assert!(matches!(error, Error::Malformed { page, .. } if page == root), "{error}");
    }
    for pages in [1 << 40, u64::MAX] {
        let mut image = valid_image();
        set_meta(&mut image, 40, pages);
        let error = read_all(&image).unwrap_err();
        assert!(error.to_string().contains("truncated"), "{error}");
    }
}

#[test]
fn a_branch_that_is_its_own_child_is_an_error() {
    let mut image = valid_image();
    let pages = image.len() / PAGE;
    let branch = (3..pages).find(|page| image[page * PAGE + 8] == 1).unwrap();
    let child = branch * PAGE + 16 + 8;
    image[child..child + 8].copy_from_slice(&(branch as u64).to_le_bytes());
    let error = read_all(&image).unwrap_err();
    assert!(error.to_string().contains("cycle"), "{error}");
}

#[test]
fn an_overflow_beyond_the_file_is_an_error_not_an_allocation() {
    let mut image = valid_image();
    let pages = image.len() / PAGE;
    let leaf = (3..pages).find(|page| image[page * PAGE + 8] == 2).unwrap();
    image[leaf * PAGE + 12..leaf * PAGE + 16].fill(0xff);
    let error = read_all(&image).unwrap_err();
    assert!(matches!(error, Error::Malformed { page, .. } if page == leaf as u64), "{error}");
}

#[test]
fn a_file_without_a_synced_freelist_is_read() {
    let mut image = valid_image();
    set_meta(&mut image, 32, u64::MAX);
    assert_eq!(read_all(&image).unwrap(), 600);
}
