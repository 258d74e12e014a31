//! Keeps a local copy of the keys below `config/`, and prints it after each change.
//!
//! `cargo run --example configuration -- 127.0.0.1:2379`

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Client, Config, ErrorKind, EventType, Kv};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::args().nth(1).ok_or("usage: configuration ENDPOINT[,ENDPOINT...]")?;
    let config = Config { timeout: Some(Duration::from_secs(5)), ..Config::to(endpoints.split(',')) };
    let kv = Client::new(config)?.kv();
    loop {
        match follow(&kv).await {
            // Changes may have been missed, so the copy is read again.
            Err(error) if error.kind() == ErrorKind::Compacted => {}
            result => return Ok(result?),
        }
    }
}

async fn follow(kv: &Kv) -> client::Result<()> {
    let mut settings = BTreeMap::new();
    let mut listing = kv.list("config/").await?;
    while let Some(setting) = listing.next().await? {
        settings.insert(setting.key, setting.value);
    }
    let mut events = listing.watch();
    loop {
        println!("{settings:?}");
        for event in events.next().await? {
            match (event.r#type(), event.kv.unwrap_or_default()) {
                (EventType::Put, setting) => settings.insert(setting.key, setting.value),
                (EventType::Delete, setting) => settings.remove(&setting.key),
            };
        }
    }
}
