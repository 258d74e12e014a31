//! A test with three members in its own process: a write survives the loss of a member.

use client::{Client, Config};
use etcd::LocalCluster;
use proto::etcdserverpb::{PutRequest, RangeRequest};

#[cfg_attr(test, tokio::test)]
#[cfg_attr(not(test), tokio::main)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let mut cluster = LocalCluster::start(&directory, 3, &[]).await?;
    cluster.ready().await?;

    let client = Client::new(Config::to(cluster.client_urls()))?;
    client.put(PutRequest { key: "greeting".into(), value: "hello".into(), ..PutRequest::default() }).await?;

    cluster.stop(0).await?;
    let found = client.range(RangeRequest { key: "greeting".into(), ..RangeRequest::default() }).await?;
    assert_eq!(found.kvs[0].value, "hello");
    Ok(())
}
