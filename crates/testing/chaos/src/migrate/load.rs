//! The writers and the watch that run throughout. Both change between the members that serve.

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use fastrand::Rng;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, WatchCreateRequest};
use quorate_client::Client;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use testkit::ledger::{Ledger, Write};
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const WRITERS: u64 = 2;
/// The pause after each write. It limits the rate, so that several runs can share two cores.
const PAUSE: Duration = Duration::from_millis(20);
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of keys that are overwritten and deleted.
const HOT_KEYS: u32 = 20;
/// How long the watch stays at one member.
const WATCH_PERIOD: Duration = Duration::from_millis(400);

/// What the load shares with the run.
#[derive(Default)]
pub struct Shared {
    /// A client for each member that serves, by name.
    pub clients: BTreeMap<String, Client>,
    pub acknowledged: Vec<Write>,
    pub ledger: Ledger,
    /// Why the watch has failed.
    violation: Option<String>,
}

/// The running load. Dropping it ends the load.
pub struct Load {
    handle: Handle,
    _tasks: JoinSet<()>,
}

#[derive(Clone, Default)]
struct Handle {
    shared: Arc<Mutex<Shared>>,
    /// Each write holds it for reading.
    writing: Arc<RwLock<()>>,
}

impl Load {
    /// Starts the load. It is idle until it has clients.
    pub fn start() -> Load {
        let (handle, mut tasks) = (Handle::default(), JoinSet::new());
        for writer in 0..WRITERS {
            tasks.spawn(handle.clone().write(writer));
        }
        tasks.spawn(handle.clone().watch());
        Load { handle, _tasks: tasks }
    }

    pub fn shared(&self) -> MutexGuard<'_, Shared> {
        self.handle.shared()
    }

    /// Waits for the current writes, and prevents further ones until the guard is dropped.
    pub async fn pause(&self) -> OwnedRwLockWriteGuard<()> {
        self.handle.writing.clone().write_owned().await
    }

    /// Fails if the watch has failed.
    pub fn check(&self) -> Result<()> {
        self.shared().violation.as_ref().map_or(Ok(()), |violation| bail!("{violation}"))
    }

    /// Sends a put, and records it if it is acknowledged. Returns its revision.
    pub async fn put(&self, client: &Client, put: PutRequest) -> Result<i64> {
        self.handle.put(client, put).await
    }
}

impl Handle {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("the load does not panic")
    }

    fn any_member(&self, rng: &mut Rng) -> Option<(String, Client)> {
        rng.choice(&self.shared().clients).map(|(name, client)| (name.clone(), client.clone()))
    }

    async fn put(&self, client: &Client, put: PutRequest) -> Result<i64> {
        let (key, value) = (put.key.clone(), Some(put.value.clone()));
        let revision = client.put(put).await?.header.unwrap_or_default().revision;
        self.shared().acknowledged.push(Write { revision, key, value });
        Ok(revision)
    }

    async fn delete(&self, client: &Client, key: Bytes) -> Result<i64> {
        let response = client.delete(DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() }).await?;
        let revision = response.header.unwrap_or_default().revision;
        if response.deleted > 0 {
            self.shared().acknowledged.push(Write { revision, key, value: None });
        }
        Ok(revision)
    }

    async fn write(self, writer: u64) {
        let mut rng = Rng::with_seed(writer);
        for number in 0..u64::MAX {
            sleep(PAUSE).await;
            let _writing = self.writing.read().await;
            let Some((_, client)) = self.any_member(&mut rng) else { continue };
            let client = client.with_timeout(Some(WRITE_TIMEOUT));
            let unique = Bytes::from(format!("load/{writer}/{number}"));
            let hot = Bytes::from(format!("hot/{}", rng.u32(..HOT_KEYS)));
            let put = |key| PutRequest { key, value: unique.clone(), ..PutRequest::default() };
            // A failed write may have been applied. The watch then delivers it.
            let _ = match rng.u8(..6) {
                0 => self.delete(&client, hot).await,
                1..=3 => self.put(&client, put(hot)).await,
                _ => self.put(&client, put(unique.clone())).await,
            };
        }
    }

    async fn watch(self) {
        let mut rng = Rng::with_seed(WRITERS);
        loop {
            if let Some((name, client)) = self.any_member(&mut rng)
                && let Ok(Err(error)) = timeout(WATCH_PERIOD, self.watch_at(&client)).await
            {
                self.shared().violation = Some(format!("at {name}, {error}"));
                return;
            }
            sleep(PAUSE).await;
        }
    }

    /// Resumes the watch until its stream ends. Fails only on a wrong response.
    async fn watch_at(&self, client: &Client) -> Result<()> {
        let (all, start_revision) = (Bytes::from_static(b"\0"), self.shared().ledger.revision() + 1);
        let create = WatchCreateRequest { key: all.clone(), range_end: all, start_revision, ..Default::default() };
        let Ok(mut stream) = client.watch_stream(create).await else { return Ok(()) };
        while let Ok(Some(response)) = stream.recv().await {
            // The run compacts only revisions that were delivered.
            let compacted = response.compact_revision;
            ensure!(compacted == 0, "the watch from revision {start_revision} was compacted at {compacted}");
            if response.canceled {
                break;
            }
            self.shared().ledger.record(&response.events)?;
        }
        Ok(())
    }
}
