//! Damage on disk. A torn tail is truncated. Damage that no crash can cause is reported with file and offset. Without a
//! repair, it stops only that member.

use bytes::Bytes;
use disk::{OsDisk, SegmentPosition, SegmentReader, SegmentWriter};
use http::Request;
use std::path::{Path, PathBuf};
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS, Stopped, http1, put_request};

/// The newest file of a directory, by name.
fn newest(directory: &Path) -> PathBuf {
    let entries = std::fs::read_dir(directory).expect("the directory is there");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths.pop().expect("the directory has files")
}

/// Returns a cluster that was killed after replicating some writes to every member.
async fn all_dead(title: &str) -> (Cluster, load::Acknowledged) {
    let mut cluster = Cluster::start(title, 3, &ELECTIONS).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(200).await;
    let acknowledged = load.stop().await;
    cluster.wait_until_consistent().await;
    cluster.kill_all_when_durable().await;
    (cluster, acknowledged)
}

/// Tears the tail of one member's log and checks that it recovers.
async fn torn(title: &str, tear: impl Fn(&Path)) {
    let (mut cluster, acknowledged) = all_dead(title).await;
    let path = newest(&cluster.members[1].data.join("member/log"));
    tear(&path);
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    load::expect_all(&cluster.members[1].client(), "load", &acknowledged).await;
    let cut = cluster.members[1].logged("torn by a crash and has been truncated").await;
    assert!(cut.contains(path.file_name().and_then(|name| name.to_str()).expect("a name")), "{cut}");
}

fn open_segment(path: &Path) -> (OsDisk, SegmentReader) {
    let (directory, name) = (path.parent().expect("a directory"), path.file_name().expect("a name").to_string_lossy());
    let disk = OsDisk::new(directory).expect("the directory is there");
    let reader = SegmentReader::open(&disk, &name, SegmentPosition::Last).expect("a segment");
    (disk, reader)
}

/// Reads a segment to the end of its last frame. Preallocated zeros may follow.
fn read_to_the_end(path: &Path) -> (OsDisk, SegmentReader) {
    let (disk, mut reader) = open_segment(path);
    while reader.next().expect("valid frames").is_some() {}
    (disk, reader)
}

/// The bytes of a segment up to the end of its last frame.
fn written(path: &Path) -> Vec<u8> {
    let (_, reader) = read_to_the_end(path);
    let mut bytes = std::fs::read(path).expect("the file is there");
    bytes.truncate(reader.tail().offset as usize);
    bytes
}

/// Appends a frame as the member would. Returns the segment's bytes and the offset of that frame.
fn one_more_frame(path: &Path) -> (Vec<u8>, usize) {
    let (disk, reader) = read_to_the_end(path);
    let name = path.file_name().expect("a name").to_string_lossy();
    let mut writer = SegmentWriter::resume(&disk, &name, &reader.tail()).expect("the segment is resumed");
    let start = writer.len() as usize;
    writer.append(&[(3, &[&[7; 3_000]])]).expect("the frame is appended");
    (written(path), start)
}

/// The last frame was only partly written when the machine stopped.
#[tokio::test]
async fn half_a_frame_at_the_end_of_the_log_is_truncated() {
    let tear = |path: &Path| {
        let (bytes, start) = one_more_frame(path);
        std::fs::write(path, &bytes[..start + 1_500]).expect("the log can be written");
    };
    torn("torn-frame", tear).await;
}

/// The file has its full length, but one sector of the last frame never reached the disk.
#[tokio::test]
async fn a_lost_sector_at_the_end_of_the_log_is_truncated() {
    let tear = |path: &Path| {
        let (mut bytes, start) = one_more_frame(path);
        let sector = (start + 1_000) / 512 * 512;
        bytes[sector..sector + 512].fill(0);
        std::fs::write(path, bytes).expect("the log can be written");
    };
    torn("torn-sector", tear).await;
}

/// The write-ahead log has everything that the revision log lacks, so the truncation need not be logged.
#[tokio::test]
async fn half_a_frame_at_the_end_of_the_revision_log_is_truncated() {
    let (mut cluster, acknowledged) = all_dead("torn-revisions").await;
    let path = newest(&cluster.members[1].data.join("member/store"));
    let (bytes, start) = one_more_frame(&path);
    std::fs::write(&path, &bytes[..start + 1_500]).expect("the log can be written");
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    load::expect_all(&cluster.members[1].client(), "load", &acknowledged).await;
    // The next write takes the offset of the torn frame, and survives a restart.
    let put = put_request("next", vec![7; 3_000]);
    cluster.client().put(put).await.expect("a put");
    cluster.wait_until_consistent().await;
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    load::expect_all(&cluster.members[1].client(), "load", &acknowledged).await;
    let kept = testkit::appears(&cluster.members[1].client(), "next").await;
    assert_eq!(kept.value, vec![7; 3_000]);
}

/// Returns a cluster with one killed follower, whose revision log has all acknowledged writes.
async fn one_dead(title: &str) -> (Cluster, usize, load::Acknowledged) {
    let mut cluster = Cluster::start(title, 3, &[]).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(200).await;
    let dead = cluster.others(cluster.leader().await)[0];
    let revisions = newest(&cluster.members[dead].data.join("member/store"));
    let read = || std::fs::read(&revisions).expect("the revision log can be read");
    testkit::until("the revision log is written", async || (read().len() > 20_000).then_some(())).await;
    let acknowledged = load.stop().await;
    cluster.members[dead].kill_when_durable().await;
    (cluster, dead, acknowledged)
}

/// The start of the frame that contains the byte at `offset` of a segment.
fn frame_start(path: &Path, offset: usize) -> usize {
    let (_, mut reader) = open_segment(path);
    let frames = std::iter::from_fn(|| reader.next().expect("valid frames"));
    let starts = frames.map(|frame| (frame.offset - disk::segment::FRAME_HEADER_BYTES) as usize);
    starts.take_while(|start| *start <= offset).last().expect("a frame")
}

/// Flips one bit in the middle of a file, which no crash can do.
async fn a_flipped_bit(title: &str, directory: &str) {
    let (mut cluster, dead, acknowledged) = one_dead(title).await;
    let path = newest(&cluster.members[dead].data.join(directory));
    let middle = written(&path).len() / 2;
    let frame = frame_start(&path, middle);
    let mut bytes = std::fs::read(&path).expect("the file is there");
    bytes[middle] ^= 0x10;
    std::fs::write(&path, &bytes).expect("the file can be written");
    cluster.members[dead].flags(&["--auto-repair=false"]);

    cluster.members[dead].start();
    let Stopped { status, last_run: output, .. } = cluster.members[dead].ended().await;
    assert!(!status.success(), "the member exited with {status}");
    let plain: Vec<&str> = output.lines().filter(|line| !line.starts_with('{')).collect();
    assert_eq!(plain.len(), 1, "one plain line: {plain:#?}");
    let name = path.file_name().and_then(|name| name.to_str()).expect("a name");
    assert!(plain[0].contains(name), "{name} is not in {:?}", plain[0]);
    let place = plain[0].split("offset ").nth(1).and_then(|rest| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse::<usize>().ok()
    });
    let place = place.unwrap_or_else(|| panic!("no offset in {:?}", plain[0]));
    // A frame holds a whole batch, so it can be long on a follower that lagged.
    let is_near = place == frame || (place <= middle && middle - place < 512);
    assert!(is_near, "byte {middle} was flipped, but the error reports {place}");
    assert!(std::fs::read(&path).unwrap() == bytes, "the damaged file was changed");

    // The other members are unaffected.
    let others = cluster.others(dead);
    let load = Load::start(&cluster, "after", 4, &others);
    load.wait_for_writes(100).await;
    let after = load.stop().await;
    let client = cluster.client_of(&others);
    load::expect_all(&client, "after", &after).await;
    load::expect_all(&client, "load", &acknowledged).await;
}

#[tokio::test]
async fn a_flipped_bit_in_the_log_stops_the_member() {
    a_flipped_bit("flipped-log", "member/log").await;
}

#[tokio::test]
async fn a_flipped_bit_in_the_store_stops_the_member() {
    a_flipped_bit("flipped-store", "member/store").await;
}

/// A start does not read the segments that the index file covers. The scrub and a read both remove that file.
#[tokio::test]
async fn the_scrub_and_reads_find_a_flipped_bit_in_an_older_segment() {
    const OLDEST: &str = "0000000000000001-0000000000000001-00000000.rev";
    let mut cluster = Cluster::start("scrub", 1, &["--auto-repair=false"]).await;
    let store = cluster.members[0].data.join("member/store");
    for _ in 0..70 {
        let put = put_request("large", vec![7; 1 << 20]);
        cluster.client().put(put).await.expect("a put");
    }
    let index = testkit::until("the index file", async || std::fs::read(store.join("index")).ok()).await;
    cluster.members[0].crash();
    let file = std::fs::File::options().write(true).open(store.join(OLDEST)).expect("the segment is there");
    // This is in the value of revision 32. The scrub takes two seconds to get there.
    std::os::unix::fs::FileExt::write_all_at(&file, &[8], 61 << 19).expect("it can be written");

    let member = &mut cluster.members[0];
    let get = (member.client_port, http1::request("POST", "/v3/kv/range", &[], r#"{"key":"bGFyZ2U=","revision":32}"#));
    let peer_hash = (member.peer_port, http1::request("GET", "/members/hashkv", &[], r#"{"revision":0}"#));
    // Starts the member, repeats a request until the member exits, and returns its output.
    let mut run = async |has_index: bool, request: Option<(u16, Request<Bytes>)>| {
        if has_index {
            std::fs::write(store.join("index"), &index).expect("it can be written");
        }
        member.start();
        let served = testkit::until("the member exits", async || {
            let (port, request) = request.clone()?;
            http1::try_ask(port, request).await.ok().filter(|answer| answer.status == 200)
        });
        let Stopped { status, last_run: output, .. } = tokio::select! {
            stopped = member.ended() => stopped,
            _ = served => panic!("a damaged record was served"),
        };
        assert_eq!(status.code(), Some(if has_index { 2 } else { 1 }), "{output}");
        assert!(output.contains(&format!("{OLDEST} is corrupt at offset")), "{output}");
        assert!(output.contains("do not delete this data") && !output.contains("panicked"), "{output}");
        assert!(!store.join("index").exists());
        output
    };
    assert!(run(true, None).await.contains("a frame body"), "the scrub verifies frames");
    for request in [get, peer_hash] {
        let is_first = |output: String| output.contains("record checksum mismatch").then_some(());
        testkit::until("a read is faster than the scrub", async || is_first(run(true, Some(request.clone())).await))
            .await;
    }
    run(false, None).await;
}

/// Acknowledged entries are removed from the end of one log. The member must not silently forget them: it exits with an
/// error.
#[tokio::test]
async fn a_log_that_lost_acknowledged_entries_stops_the_member() {
    let (mut cluster, dead, acknowledged) = one_dead("lost-end").await;
    let path = newest(&cluster.members[dead].data.join("member/log"));
    let bytes = written(&path);
    std::fs::write(&path, &bytes[..bytes.len() / 2]).expect("the log can be written");
    cluster.members[dead].start();
    let Stopped { status, last_run: output, .. } = cluster.members[dead].ended().await;
    assert!(!status.success(), "the member exited with {status}");
    assert!(output.contains("must be removed and added again"), "{output}");
    let client = cluster.client_of(&cluster.others(dead));
    load::expect_all(&client, "load", &acknowledged).await;
}
