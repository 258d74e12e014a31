//! Of all running copies, one leads and writes a key every second. Stop it with Ctrl-C, and the next takes over.
//!
//! `cargo run --example election -- 127.0.0.1:2379 alice`

use std::time::Duration;

use client::{Client, Config, Kv, Leadership, Op, Session};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, endpoints, name] = &arguments[..] else { return Err("usage: election ENDPOINT[,ENDPOINT...] NAME".into()) };
    let config = Config { timeout: Some(Duration::from_secs(5)), ..Config::to(endpoints.split(',')) };
    let client = Client::new(config)?;
    let session = client.session(Duration::from_secs(10)).await?;
    let result = tokio::select! {
        result = lead(&session, name) => result,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    // Without this, the next candidate could wait for the TTL.
    let closed = session.close().await;
    Ok(result.and(closed)?)
}

async fn lead(session: &Session, name: &str) -> client::Result<()> {
    let leadership = session.campaign("scheduler", name).await?;
    println!("{name} leads with the fencing revision {}", leadership.revision());
    tokio::select! {
        result = work(session.client().kv(), &leadership, name) => result?,
        () = leadership.lost() => {}
    }
    println!("{name} no longer leads");
    Ok(())
}

async fn work(kv: Kv, leadership: &Leadership, name: &str) -> client::Result<()> {
    loop {
        // The condition refuses the write of a former leader, even one that was paused.
        match kv.txn().when(leadership.is_owner()).then(Op::put("last-run", name)).commit().await {
            Ok(outcome) if !outcome.succeeded() => return Ok(()),
            Err(error) if !error.kind().is_temporary() => return Err(error),
            _ => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}
