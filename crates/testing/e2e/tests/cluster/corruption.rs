//! A member whose state diverges is identified, gets etcd's CORRUPT alarm, and stops serving. This needs no flag and no
//! restart.

use disk::{OsDisk, SegmentPosition, SegmentReader, SegmentWriter};
use proto::etcdserverpb::{AlarmMember, AlarmRequest, LeaseGrantRequest, RangeRequest, WatchCreateRequest};
use quorate_client::Client;
use std::path::Path;
use testkit::{Cluster, ELECTIONS, put_request};

/// The offset of the first item in a revision log frame.
const PRELUDE_BYTES: usize = 36;

fn number(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(bytes[..4].try_into().expect("four bytes"))
}

/// Replaces `old` with `new`, of the same length, in one item of a revision log, and recomputes all checksums. Only a
/// comparison with other members can detect this corruption.
fn forge(path: &Path, old: &[u8], new: &[u8]) {
    let (directory, name) = (path.parent().expect("a directory"), path.file_name().expect("a name").to_string_lossy());
    let disk = OsDisk::new(directory).expect("the directory is there");
    let mut reader = SegmentReader::open(&disk, &name, SegmentPosition::Last).expect("a segment");
    let mut writer = SegmentWriter::create(&disk, "forged", reader.header()).expect("a segment like it");
    let mut forged = 0;
    while let Some(frame) = reader.next().expect("valid frames") {
        let mut body = frame.body.to_vec();
        let mut at = if frame.kind == 0 { body.len() } else { PRELUDE_BYTES };
        while at < body.len() {
            let size = (number(&body[at + 4..]) >> 4) as usize;
            let item = &mut body[at..at + size];
            if let Some(place) = item.windows(old.len()).position(|part| part == old) {
                // The checksum of an item is XORed with the segment's salt and its offset, which stay.
                let mask = number(item) ^ crc32c::crc32c(&item[4..]);
                item[place..place + new.len()].copy_from_slice(new);
                let check = (crc32c::crc32c(&item[4..]) ^ mask).to_le_bytes();
                item[..4].copy_from_slice(&check);
                forged += 1;
            }
            at += size;
        }
        writer.append(&[(frame.kind, &[&body])]).expect("the frame is appended");
    }
    writer.sync().expect("the sync succeeds");
    assert_eq!(forged, 1, "one item is forged");
    std::fs::rename(directory.join("forged"), path).expect("the segment is replaced");
}

/// A member's revision log, which must consist of a single segment.
fn revisions(cluster: &Cluster, member: usize) -> std::path::PathBuf {
    let entries = std::fs::read_dir(cluster.members[member].data.join("member/store")).expect("a store");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    assert_eq!(paths.len(), 1, "{paths:?}");
    paths.pop().expect("one")
}

async fn alarms(client: &Client) -> Vec<AlarmMember> {
    client.alarm_list().await.map(|response| response.alarms).unwrap_or_default()
}

fn get(serializable: bool) -> RangeRequest {
    RangeRequest { key: "held/7".into(), serializable, ..RangeRequest::default() }
}

fn refused(what: &str, answer: Result<(), quorate_client::Error>) {
    let message = answer.expect_err(what).to_string();
    assert!(message.contains("etcdserver: corrupt cluster"), "{what}: {message}");
}

/// Returns a cluster that was restarted after one value was changed in the files of member 1.
pub async fn forged(title: &str, members: u16) -> Cluster {
    let mut cluster = Cluster::start(title, members, &ELECTIONS).await;
    let client = cluster.client();
    for count in 0..20 {
        let value = format!("as it was written {count}");
        client.put(put_request(format!("held/{count}"), value)).await.expect("a put");
    }
    cluster.wait_until_consistent().await;
    cluster.kill_all_when_durable().await;
    forge(&revisions(&cluster, 1), b"as it was written 7", b"as it was mangled 7");
    cluster.start_all();
    cluster.leader().await;
    cluster
}

#[tokio::test]
async fn a_diverged_member_gets_the_alarm_and_stops_serving() {
    let cluster = forged("differs", 3).await;
    let (healthy, corrupt) = (cluster.client_of(&[0]), cluster.client_of(&[1]));
    let named = AlarmMember { member_id: cluster.id(1).await, alarm: 2 };
    testkit::until("the alarm is raised", async || (alarms(&healthy).await == [named]).then_some(())).await;
    testkit::until("the member refuses reads", async || corrupt.range(get(true)).await.is_err().then_some(())).await;
    for serializable in [true, false] {
        refused("a read on the corrupt member", corrupt.range(get(serializable)).await.map(|_| ()));
        let read = healthy.range(get(serializable)).await.expect("the others still serve reads, as in etcd");
        assert_eq!(read.kvs[0].value, "as it was written 7");
    }
    let put = put_request("more", "x");
    for client in [&healthy, &corrupt] {
        refused("a write anywhere, as in etcd", client.put(put.clone()).await.map(|_| ()));
    }
    for grant in [
        healthy.lease_grant(LeaseGrantRequest { id: 5, ttl: 60 }).await,
        corrupt.lease_grant(LeaseGrantRequest { id: 6, ttl: 60 }).await,
    ] {
        refused("a lease anywhere, as in etcd", grant.map(|_| ()));
    }
    refused("a renewal on the corrupt member", corrupt.lease_keep_alive_once(7).await.map(|_| ()));
    let watched =
        corrupt.watch_stream(WatchCreateRequest { key: "held/7".into(), start_revision: 1, ..Default::default() });
    refused("a watch on the corrupt member", first_response(watched).await);
    let name = format!("\"member-id\":\"{:x}\"", named.member_id);
    let names = |line: &str| line.contains("differs from the majority") && line.contains(&name);
    cluster.any_logged("the cause and the member", names).await;
}

/// Waits for the first response of a watch, or its error.
async fn first_response(
    watched: impl Future<Output = Result<quorate_client::WatchStream, quorate_client::Error>>,
) -> Result<(), quorate_client::Error> {
    let response = testkit::in_time("a response", async { watched.await?.recv().await });
    response.await.map(|_| ())
}

/// The alarm ends the member's open streams with the same error. Streams of other members stay open.
#[tokio::test]
async fn the_alarm_ends_the_streams_of_a_corrupt_member() {
    let cluster = Cluster::start("named-streams", 3, &[]).await;
    let (healthy, corrupt) = (cluster.client_of(&[0]), cluster.client_of(&[1]));
    healthy.lease_grant(LeaseGrantRequest { id: 7, ttl: 9 }).await.expect("a lease");
    let create = WatchCreateRequest { key: "held/7".into(), ..Default::default() };
    let mut watches = Vec::new();
    for client in [&healthy, &corrupt] {
        let mut watch = client.watch_stream(create.clone()).await.expect("a stream");
        let created = testkit::in_time("a response", watch.recv()).await;
        assert!(created.expect("the stream is open").expect("the stream is open").created);
        watches.push(watch);
    }
    let mut renewals = corrupt.lease_keep_alive(7);
    assert_eq!(renewals.recv().await.expect("the renewal succeeds").expect("it exists").ttl, 9);

    let alarm = AlarmRequest { action: 1, member_id: cluster.id(1).await, alarm: 2 };
    healthy.alarm(alarm).await.expect("an alarm is raised");
    let response = testkit::in_time("a response", watches[1].recv()).await;
    refused("a watch on the corrupt member", response.map(|_| ()));
    let ended = testkit::until("the renewals end", async || match renewals.recv().await {
        Ok(renewed) => {
            assert!(renewed.is_some(), "the lease was lost without an error");
            None
        }
        Err(error) => Some(error),
    })
    .await;
    refused("renewals on the corrupt member", Err(ended));

    healthy.alarm(AlarmRequest { action: 2, ..alarm }).await.expect("the alarm is disarmed");
    let put = put_request("held/7", "x");
    healthy.put(put).await.expect("a put");
    let response = testkit::in_time("a response", watches[0].recv()).await;
    assert_eq!(
        response.expect("the stream is open").expect("the stream is open").events.len(),
        1,
        "the stream of a healthy member stays open"
    );
}

#[tokio::test]
async fn in_a_diverged_cluster_of_two_both_stop_serving() {
    let cluster = forged("two-differ", 2).await;
    let clients = [cluster.client_of(&[0]), cluster.client_of(&[1])];
    let unattributed = AlarmMember { member_id: 0, alarm: 2 };
    testkit::until("an alarm for member 0 is raised", async || {
        (alarms(&clients[0]).await == [unattributed]).then_some(())
    })
    .await;
    for client in &clients {
        testkit::until("it stops", async || client.range(get(true)).await.is_err().then_some(())).await;
        refused("a read", client.range(get(true)).await.map(|_| ()));
    }
}
