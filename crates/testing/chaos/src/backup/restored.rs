//! After the round: a member runs on each restored snapshot, and must hold what the cluster held.

mod changed;
mod content;

use super::etcdutl::{Restore, restore};
use super::expected::all_at;
use super::{Backups, Image};
use crate::findings::Findings;
use crate::history::Nanos;
use crate::member::Member;
use crate::quiesce::record_error;
use crate::setup::Setup;
use anyhow::Result;
use quorate_client::Client;
use sim::model::Model;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testkit::Log;

/// The revision bump that etcd's documentation suggests, so that no client sees the revision decrease.
const BUMP: i64 = 1_000_000_000;
/// Time for a restored member to start serving.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Readiness of a process can only be polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// One snapshot and the options for restoring it.
struct Trial<'a> {
    image: &'a Image,
    /// The snapshot, or a changed copy of it.
    file: PathBuf,
    bump: i64,
    /// Whether one value was changed, to verify that the comparison detects it.
    is_changed: bool,
    data_dir: PathBuf,
    log: PathBuf,
}

/// Restores all snapshots. The last one is also restored with a revision bump, and again with a changed value. The
/// round's members are stopped, and the restored ones run in their namespaces. `starts` holds each member's process
/// start times, and `model` is the replayed history.
pub fn check(
    setup: &mut Setup,
    program: &Path,
    directory: &Path,
    taken: Backups,
    starts: &[Vec<Nanos>],
    model: &Model,
) -> Result<Findings> {
    let began = Instant::now();
    let Backups { images, complete, interrupted, part, violations } = taken;
    let mut findings = Findings { violations, inconclusive: Vec::new() };
    findings.violations.extend(images.iter().filter_map(|image| is_behind(image, starts)));
    for member in &mut setup.members {
        member.kill();
    }
    let Some(last) = images.back() else {
        findings.inconclusive.push(format!("no snapshot was complete, and {interrupted} were interrupted"));
        return Ok(findings);
    };
    // Most downloads finish before a fault can interrupt them.
    let part = part.map_or_else(|| changed::cut(&last.path), Ok)?;
    if restore_as(&setup.members[0], program, &part, &directory.join("images/part"), 0).is_ok() {
        findings.violations.push(format!("an incomplete snapshot was restored without an error: {}", part.display()));
    }
    let mut variants: Vec<(&Image, PathBuf, i64)> = images.iter().map(|image| (image, image.path.clone(), 0)).collect();
    variants.push((last, last.path.clone(), BUMP));
    variants.extend(changed::with_other_value(last, model)?.map(|file| (last, file, 0)));
    let trials = variants.into_iter().enumerate().map(|(number, (image, file, bump))| Trial {
        image,
        is_changed: file != image.path,
        file,
        bump,
        // The data is kept in memory, like that of the other members.
        data_dir: directory.join(format!("images/restored-{number}")),
        log: directory.join(format!("restored-{number}.log")),
    });
    let (trials, mut hashes) = (trials.collect::<Vec<_>>(), 0);
    for trials in trials.chunks(setup.members.len()) {
        hashes += run(setup, program, trials, model, &mut findings)?;
    }
    println!(
        "  {complete} snapshots saved, {interrupted} interrupted; {} restored in {:.1} s, {hashes} of them compared by HashKV",
        trials.len(),
        began.elapsed().as_secs_f64()
    );
    Ok(findings)
}

/// Runs one member per trial, concurrently. Returns how many could be compared by HashKV.
fn run(setup: &mut Setup, program: &Path, trials: &[Trial], model: &Model, findings: &mut Findings) -> Result<usize> {
    let (count, mut hashes) = (setup.members.len(), 0);
    for (trial, member) in trials.iter().zip(&mut setup.members) {
        if let Err(error) = start(member, program, trial) {
            findings.violations.push(format!("{}: {error:#}", trial.name()));
        }
    }
    for (trial, member) in trials.iter().zip(&mut setup.members).filter(|(_, member)| member.is_running()) {
        let client = crate::endpoints::client(&[member.number], count, REQUEST_TIMEOUT)?;
        let checked = setup.runtime.block_on(async {
            let serves = wait_until_serving(member, &client, &trial.name(), findings).await;
            if serves { Some(content::check(&client, trial.image, trial.bump, model).await) } else { None }
        });
        match checked {
            Some(Ok(checked)) if trial.is_changed && checked.finds_one_difference() => {}
            Some(Ok(_)) if trial.is_changed => {
                findings.violations.push(format!("{}: the comparison does not find the changed value", trial.name()));
            }
            Some(Ok(checked)) => {
                hashes += usize::from(checked.has_hash);
                findings
                    .violations
                    .extend(checked.violations.iter().map(|message| format!("{}: {message}", trial.name())));
            }
            Some(Err(error)) => record_error(&error, &format!("a request to {}", trial.name()), findings),
            None => {}
        }
        findings.violations.extend(Log::new(&member.log).panics());
        member.kill();
        fs::remove_dir_all(&trial.data_dir)?;
    }
    Ok(hashes)
}

impl Trial<'_> {
    fn name(&self) -> String {
        let Trial { image, file, bump, .. } = self;
        let (file, revision, member) = (file.display(), image.revision, image.member + 1);
        format!("the member restored from {file} (revision {revision} of m{member}, --bump-revision={bump})")
    }
}

/// Reports a snapshot that is older than the revision its member had already reported. A member may be behind after a
/// restart.
fn is_behind(image: &Image, starts: &[Vec<Nanos>]) -> Option<String> {
    let (from, to) = image.during;
    let restarted = starts[image.member].iter().any(|start| (from..=to).contains(start));
    let Image { member, reported, revision, .. } = image;
    (revision < reported && !restarted).then(|| {
        format!("m{} reported revision {reported}, and then sent a snapshot of revision {revision}", member + 1)
    })
}

fn restore_as(member: &Member, program: &Path, image: &Path, data_dir: &Path, bump: i64) -> Result<()> {
    let (name, peer_url) = (member.value("--name"), member.value("--initial-advertise-peer-urls"));
    restore(program, &Restore { image, data_dir, name, peer_url, bump })
}

fn start(member: &mut Member, program: &Path, trial: &Trial) -> Result<()> {
    restore_as(member, program, &trial.file, &trial.data_dir, trial.bump)?;
    member.use_restored(&trial.data_dir, trial.log.clone());
    member.start()
}

/// Waits until the member serves. Otherwise adds the reason to `findings`.
async fn wait_until_serving(member: &mut Member, client: &Client, name: &str, findings: &mut Findings) -> bool {
    let deadline = Instant::now() + START_TIMEOUT;
    while let Err(error) = client.range(all_at(0)).await {
        if let Some(Ok(message) | Err(message)) = member.exited() {
            findings.violations.push(format!("{name} failed to start: {message}"));
            return false;
        }
        if Instant::now() > deadline {
            findings.inconclusive.push(format!("{name} did not start serving within {START_TIMEOUT:?}: {error}"));
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_not_older_than_the_reported_revision() {
        let image = |reported, revision| Image {
            path: PathBuf::new(),
            member: 1,
            during: (100, 200),
            reported,
            revision,
            expected: None,
        };
        assert_eq!(is_behind(&image(7, 7), &[vec![], vec![50]]), None);
        assert!(is_behind(&image(8, 7), &[vec![150], vec![50, 300]]).is_some());
        assert_eq!(is_behind(&image(8, 7), &[vec![], vec![50, 150]]), None, "another process has answered");
    }
}
