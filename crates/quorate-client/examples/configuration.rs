//! Keeps a local copy of the keys below `config/`, and prints it after each change.
//!
//! `cargo run --example configuration -- 127.0.0.1:2379`

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt;
use quorate_client::{Client, Config, ErrorKind, EventType, Kv};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::args().nth(1).ok_or("usage: configuration ENDPOINT[,ENDPOINT...]")?;
    let config = Config::to(endpoints.split(',')).with_timeout(Duration::from_secs(5));
    let kv = Client::new(config)?.kv();
    loop {
        match follow(&kv).await {
            // Changes may have been missed, so the copy is read again.
            Err(error) if error.kind() == ErrorKind::Compacted => {}
            result => return Ok(result?),
        }
    }
}

async fn follow(kv: &Kv) -> quorate_client::Result<()> {
    let listing = kv.list("config/").await?;
    let mut changes = listing.watch();
    let mut settings: BTreeMap<_, _> = listing.map_ok(|setting| (setting.key, setting.value)).try_collect().await?;
    println!("{settings:?}");
    while let Some(events) = changes.try_next().await? {
        for event in events {
            match (event.r#type(), event.kv.unwrap_or_default()) {
                (EventType::Put, setting) => settings.insert(setting.key, setting.value),
                (EventType::Delete, setting) => settings.remove(&setting.key),
            };
        }
        println!("{settings:?}");
    }
    Ok(())
}
