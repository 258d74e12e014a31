//! Saves a snapshot of some member every few seconds, whatever happens to the member meanwhile.

use super::download::{Download, download};
use super::expected::expected;
use super::{Image, etcdutl};
use crate::recorder::Recorder;
use anyhow::{Context, Result};
use fastrand::Rng;
use quorate_client::Client;
use std::collections::VecDeque;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinHandle, block_in_place};

/// The number of complete snapshots kept on disk. Each is restored in place of one member, and every cluster has at
/// least this many members.
const KEPT: usize = 3;
/// Interval between kept snapshots. Together they cover the last faults of a round.
const KEEP_INTERVAL: Duration = Duration::from_secs(6);
/// Pause between snapshots. The data is small, so it takes many downloads for some to be hit by a fault.
const PAUSE_MS: Range<u64> = 50..1_000;
/// After this timeout, another member is tried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Makes the choices here independent of those of the faults.
const SALT: u64 = 0xbac0;

/// The saved snapshots.
#[derive(Debug, Default)]
pub struct Backups {
    /// The most recent complete snapshots, oldest first.
    pub images: VecDeque<Image>,
    /// How many were complete.
    pub complete: usize,
    /// How many were interrupted or never started.
    pub interrupted: usize,
    /// The partial file of the last interrupted download.
    pub part: Option<PathBuf>,
    /// Violations found during downloads.
    pub violations: Vec<String>,
}

/// Saves snapshots until the load ends.
pub struct Operator {
    members: Vec<Client>,
    task: JoinHandle<Result<Backups>>,
}

impl Operator {
    /// Starts the task. `program` is the one under test; the files are saved below `directory`.
    pub fn start(
        program: &Path,
        directory: &Path,
        members: usize,
        recorder: Arc<Recorder>,
        seed: u64,
    ) -> Result<Operator> {
        let directory = directory.join("backups");
        fs::create_dir_all(&directory)?;
        let members = (0..members).map(|member| crate::endpoints::client(&[member], members, REQUEST_TIMEOUT));
        let members = members.collect::<Result<Vec<_>>>()?;
        let saver = Saver {
            program: program.to_owned(),
            directory,
            members: members.clone(),
            recorder,
            rng: Rng::with_seed(seed ^ SALT),
            taken: Backups::default(),
            kept: None,
        };
        Ok(Operator { members, task: tokio::spawn(saver.run()) })
    }

    /// Waits for the last snapshot, then retries the reads of expected keys that failed during the faults.
    pub async fn end(self) -> Result<Backups> {
        let mut taken = self.task.await.context("the backup task failed")??;
        for image in taken.images.iter_mut().filter(|image| image.expected.is_none()) {
            image.expected = expected(&self.members, image.member, image.revision).await;
        }
        Ok(taken)
    }
}

struct Saver {
    program: PathBuf,
    directory: PathBuf,
    members: Vec<Client>,
    recorder: Arc<Recorder>,
    rng: Rng,
    taken: Backups,
    /// When the last kept snapshot was saved.
    kept: Option<Instant>,
}

impl Saver {
    async fn run(mut self) -> Result<Backups> {
        loop {
            self.recorder.pause(Duration::from_millis(self.rng.u64(PAUSE_MS))).await;
            if self.recorder.stopped() {
                return Ok(self.taken);
            }
            self.save_one().await?;
        }
    }

    async fn save_one(&mut self) -> Result<()> {
        let member = self.rng.usize(0..self.members.len());
        let began = self.recorder.now();
        let status = self.members[member].status().await.ok().and_then(|status| status.header);
        match download(&self.members[member]).await {
            Download::Complete(bytes) => {
                self.taken.complete += 1;
                if self.kept.is_some_and(|kept| kept.elapsed() < KEEP_INTERVAL) {
                    return Ok(());
                }
                self.kept = Some(Instant::now());
                let path = self.write(&format!("{}.db", self.taken.complete), &bytes)?;
                let revision = block_in_place(|| etcdutl::revision(&self.program, &path))?;
                let expected = expected(&self.members, member, revision).await;
                let (during, reported) = ((began, self.recorder.now()), status.map_or(0, |header| header.revision));
                self.keep(Image { path, member, during, reported, revision, expected })?;
            }
            Download::Interrupted(bytes) => {
                self.taken.interrupted += 1;
                if !bytes.is_empty() {
                    self.taken.part = Some(self.write("part.db", &bytes)?);
                }
            }
            Download::Damaged(bytes) => {
                let path = self.write(&format!("damaged-{}.db", self.taken.violations.len()), &bytes)?;
                let message = format!("m{} sent a snapshot without an error, and its hash is wrong", member + 1);
                self.taken.violations.push(format!("{message}: {}", path.display()));
            }
        }
        Ok(())
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf> {
        let path = self.directory.join(name);
        fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }

    fn keep(&mut self, image: Image) -> Result<()> {
        self.taken.images.push_back(image);
        if self.taken.images.len() > KEPT
            && let Some(oldest) = self.taken.images.pop_front()
        {
            fs::remove_file(oldest.path)?;
        }
        Ok(())
    }
}
