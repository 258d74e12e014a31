//! Kills the leader while a writer and a watcher are active.

use crate::{Fixture, connect, watch};
use etcd_client::WatchOptions;
use std::process::Command;
use std::time::Duration;

const NUMBERS: usize = 30;

pub async fn leader_dies(fixture: Fixture) {
    let mut leader = None;
    for (number, endpoint) in fixture.endpoints.iter().enumerate() {
        let mut single = connect(std::slice::from_ref(endpoint)).await;
        let status = single.status().await.unwrap();
        if status.leader() == status.header().unwrap().member_id() {
            leader = Some(number);
        }
    }
    let leader = leader.expect("a leader exists");
    // Watch on a surviving member, because this client does not reconnect streams.
    let survivor = fixture.endpoints[(leader + 1) % fixture.endpoints.len()].clone();
    let mut seen = connect(&[survivor]).await.watch("loss/", Some(WatchOptions::new().with_prefix())).await.unwrap();
    let pid = fixture.pids[leader].clone();
    let writer = tokio::spawn(async move {
        let mut c = fixture.client;
        for number in 0..NUMBERS {
            if number == NUMBERS / 3 {
                let killed = Command::new("kill").args(["-9", &pid]).status().unwrap();
                assert!(killed.success());
            }
            loop {
                let put = c.put("loss/number", number.to_string(), None);
                if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_millis(1500), put).await {
                    break;
                }
            }
        }
    });
    // Every number, in order; a retry may repeat one, nothing may be missing.
    let (mut expected, mut revision) = (0, 0);
    while expected < NUMBERS {
        for event in watch::next(&mut seen).await.events() {
            let kv = event.kv().unwrap();
            assert!(kv.mod_revision() > revision, "revision {} after {revision}", kv.mod_revision());
            revision = kv.mod_revision();
            let number: usize = kv.value_str().unwrap().parse().unwrap();
            assert!(number == expected || number + 1 == expected, "the watch delivered {number}, expected {expected}");
            expected = number + 1;
        }
    }
    writer.await.unwrap();
}
