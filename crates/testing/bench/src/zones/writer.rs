//! Puts at a fixed rate, however long they take.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow};

use crate::keyspace::Keyspace;
use crate::load::{Wire, endpoint::Endpoint, on_this_thread};
use crate::request::Kind;

const PUTS_PER_SECOND: u32 = 400;

/// Runs `work` while another thread writes the keys to a member without TLS.
pub fn beside<T>(address: &str, keyspace: &Keyspace, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| on_this_thread(write(address, keyspace, &is_done)));
        let result = work();

        is_done.store(true, Ordering::Relaxed);
        writer.join().expect("the writer does not panic").and(result)
    })
}

/// Ends when all puts have been answered, so that none takes effect during the next load.
async fn write(address: &str, keyspace: &Keyspace, is_done: &AtomicBool) -> Result<()> {
    let mut wire = Wire::open(&Endpoint::new(address.to_owned(), None), Kind::Put.path()).await?;
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / PUTS_PER_SECOND);
    let mut body = Vec::new();
    let mut number = 0;

    while !is_done.load(Ordering::Relaxed) || wire.connection.in_flight() > 0 {
        tokio::select! {
            _ = ticks.tick() => if !is_done.load(Ordering::Relaxed) {
                number = (number + 1) % keyspace.len();
                Kind::Put.encode(keyspace, number, &mut body);
                wire.connection.request(0, &body)?;
            },
            read = wire.read() => {
                read?;
                let mut failure = None;
                wire.receive(|_, reply| failure = reply.err().or(failure.take()))?;
                failure.map_or(Ok(()), |reason| Err(anyhow!("a put beside the load has failed: {reason}")))?;
            }
        }
        wire.flush()?;
    }
    Ok(())
}
