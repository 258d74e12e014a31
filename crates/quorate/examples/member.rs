//! Runs a member on a free port until Ctrl-C, and prints its client URL.
//!
//! `cargo run --example member -- DIRECTORY`

use quorate::Server;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).ok_or("usage: member DIRECTORY")?;
    let config = quorate::parse_flags([
        &format!("--data-dir={directory}"),
        "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:0",
        "--listen-peer-urls=http://127.0.0.1:0",
    ])?;
    let server = Server::start(config).await?;
    server.ready().await?;
    println!("{}", server.client_urls().join(","));
    tokio::select! {
        _ = server.failed() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    // This returns the failure, if there was one.
    Ok(server.shutdown().await?)
}
