//! A test with three members in its own process: a write survives the loss of a member.

use client::{Client, Config};
use etcd::LocalCluster;

#[cfg_attr(test, tokio::test)]
#[cfg_attr(not(test), tokio::main)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let mut cluster = LocalCluster::start(directory.path(), 3, &[]).await?;
    cluster.ready().await?;

    let client = Client::new(Config::to(cluster.client_urls()))?;
    client.kv().put("greeting", "hello").await?;

    cluster.stop(0).await?;
    let found = client.kv().get("greeting").await?.ok_or("the key is missing")?;
    assert_eq!(found.value, "hello");
    Ok(())
}
