//! The continuous backup of backup.md with encryption, in S3, and with TLS and users.

use crate::archive::with_tools::s3::Bucket;
use crate::guide::archive::{run, start, stored};
use crate::guide::secured;
use testkit::manual::{self, Page};
use testkit::{Cluster, put};

#[tokio::test]
async fn an_archive_is_encrypted() {
    manual::require("age-keygen", "age");
    let cluster = Cluster::start("guide-encrypted", 3, &[]).await;
    let page = Page::read(&cluster);
    let [keys, verify] = &page.commands("Encrypt the archive")[..] else { panic!("two blocks") };
    let (archiver, flag) =
        (page.commands("Start the archiver"), page.inline("Start the archiver", "--recipients-file"));
    let _archiver = start(&cluster, &page, &format!("{keys}{} {}", archiver[0].trim_end(), flag[0])).await;
    stored(&page, "archive", put(&cluster.client(), "key", "v").await).await;
    run(&page, verify).await;
    let refusal = page.try_run("etcdutl archive verify archive").await.expect_err("the key is needed");
    assert!(refusal.contains("--identity"), "{refusal}");
}

#[tokio::test]
async fn an_archive_is_stored_in_s3() {
    let bucket = Bucket::start(false).await;
    let cluster = Cluster::start("guide-s3", 3, &[]).await;
    let mut page = Page::read(&cluster);
    let endpoint = format!("AWS_ENDPOINT_URL=http://{}", bucket.server.endpoint());
    let block = page.commands("In S3")[0].replace("AWS_ENDPOINT_URL=https://s3.example.com", &endpoint);
    assert!(block.contains(&endpoint), "the store must be on this machine: {block}");
    let _archiver = start(&cluster, &page, &block).await;
    let exported = block.split_whitespace().filter_map(|word| word.split_once('='));
    page.environment.extend(exported.map(|(name, value)| (name.to_owned(), value.to_owned())));
    stored(&page, "s3://backups/etcd", put(&cluster.client(), "key", "v").await).await;
    page.run(&page.commands("Check the archive")[0].replace("/mnt/backup/etcd", "s3://backups/etcd")).await;
}

#[tokio::test]
async fn the_archiver_uses_the_variables_of_a_snapshot() {
    let (cluster, mut page) = secured::start(Cluster::plan("secured-archive", 3, &[])).await;
    page.environment.clear();
    let save = &page.commands("Back up with TLS and users")[0];
    let exports: String = save.split_inclusive('\n').filter(|line| line.starts_with("export ")).collect();
    let run = (1..=3).fold(page.commands("Start the archiver")[0].clone(), |block, number| {
        block.replace(&format!("10.0.0.{number}:2379"), &format!("https://10.0.0.{number}:2379"))
    });
    let _archiver = start(&cluster, &page, &(exports + &run)).await;
    stored(&page, "archive", put(&cluster.client(), "key", "v").await).await;
}
