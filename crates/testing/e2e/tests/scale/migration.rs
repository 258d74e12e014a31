//! The import and the export of a database that is larger than the memory they may use.
//!
//! With `QUORATE_SCALE_PROGRAM`, that etcd writes the data, and starts on the export.

use crate::bulk_load::{in_parts, put_all};
use crate::memory::{self, MIB};
use rustix::process::Signal;
use std::time::Instant;
use testkit::{Cluster, command, put_request};

const VALUE_BYTES: usize = 1000;

async fn start(cluster: &mut Cluster) -> u32 {
    cluster.start_all();
    cluster.leader().await;
    cluster.client().hash_kv(0).await.expect("a hash").hash
}

async fn export(cluster: &mut Cluster) {
    let member = &mut cluster.members[0];
    member.signal(Signal::TERM);
    member.ended().await;
    let started = Instant::now();
    command::succeed(command::new(testkit::ours("etcdutl")).arg("export").arg("--data-dir").arg(&member.data), b"");
    let bytes = std::fs::metadata(member.data.join("member/snap/db")).expect("a database").len();
    println!("export: {:.1?}, database of {} MiB", started.elapsed(), bytes / MIB);
}

#[tokio::test]
async fn a_large_database_is_imported_and_exported() {
    let keys = memory::number("MEGABYTES", 600) * 1_000_000 / VALUE_BYTES;
    let mut cluster =
        Cluster::plan_of("migration", vec![memory::program().0], &["--quota-backend-bytes", "8000000000"]);
    start(&mut cluster).await;
    let client = cluster.client();
    in_parts(keys, move |numbers| {
        let put = |number| put_request(format!("/registry/{number:09}"), vec![7; VALUE_BYTES]);
        let client = client.clone();
        async move { put_all(&client, numbers.map(put)).await }
    })
    .await;
    let hash = cluster.client().hash_kv(0).await.expect("a hash").hash;
    export(&mut cluster).await;

    cluster.members[0].program = testkit::our_program();
    cluster.members[0].flags(&["--unsafe-no-fsync=false"]);
    let started = Instant::now();
    cluster.start_all();
    cluster.leader().await;
    println!("import and start: {:.1?}", started.elapsed());
    memory::check("the import", memory::peak(&cluster.members[0]), 500_000_000);
    assert_eq!(start(&mut cluster).await, hash);

    export(&mut cluster).await;
    cluster.members[0].program = memory::program().0;
    assert_eq!(start(&mut cluster).await, hash);
}
