//! Samples the resources of the members, and prints the verdict for each.

use super::cluster::{Cluster, check_running};
use super::plan::{Plan, SEGMENT_BYTES, every};
use super::verdict::{band, grows};
use anyhow::Result;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use testkit::Member;

const MIB: u64 = 1 << 20;

/// A resource's name, its unit in the table, and the growth that is tolerated: in a long run, in a short run, and at
/// least in a member that restarts.
struct Resource(&'static str, u64, [u64; 3]);

const RESOURCES: [Resource; 4] = [
    Resource("memory (MiB)", MIB, [8 * MIB, 32 * MIB, 0]),
    Resource("descriptors", 1, [8, 16, 0]),
    Resource("threads", 1, [2, 2, 0]),
    // A snapshot resets the saw-tooth, so its period varies.
    Resource("disk (MiB)", MIB, [16 * MIB, 2 * SEGMENT_BYTES, SEGMENT_BYTES]),
];

/// The samples of each member in each quarter, in the order of [`RESOURCES`].
#[derive(Default)]
pub struct Samples(BTreeMap<String, [Vec<[u64; 4]>; 4]>);

impl Samples {
    /// Takes samples until the run is over, and appends each to `samples.tsv`. Fails if a member exits by itself.
    pub async fn collect(&mut self, cluster: &Cluster) -> Result<()> {
        let plan = &cluster.plan;
        let mut file = File::create(cluster.directory.join("samples.tsv"))?;
        writeln!(file, "seconds\tmember\tpid\tmemory_bytes\tdescriptors\tthreads\tdisk_bytes\ttxns")?;
        let mut ticks = every((plan.period / 40).max(Duration::from_secs(1)));
        while plan.tick(&mut ticks).await {
            for (number, member) in cluster.processes.borrow_mut().members.iter_mut().enumerate() {
                if cluster.restarting.get() == Some(number) {
                    continue;
                }
                check_running(member)?;
                let Some(sample) = measure(member) else { continue };
                let (seconds, values) = (plan.elapsed().as_secs(), sample.map(|value| value.to_string()).join("\t"));
                let txns = cluster.progress.total("txns");
                writeln!(file, "{seconds}\t{}\t{}\t{values}\t{txns}", member.name, member.pid())?;
                self.0.entry(member.name.clone()).or_default()[plan.quarter().min(3)].push(sample);
            }
        }
        Ok(())
    }

    /// Prints the table. Returns the resources that have grown, or lack the samples for a verdict.
    pub fn report(&self, plan: &Plan) -> Vec<String> {
        let mut grown = Vec::new();
        println!("\nlower and upper quartile in each quarter of the run; m1 is never restarted");
        println!(
            "{:16}{:>12}{:>12}{:>12}{:>12}{:>8}{:>11}",
            "", "warm-up", "second", "third", "last", "peak", "tolerance"
        );
        for (index, Resource(resource, unit, [long, short, restarted])) in RESOURCES.into_iter().enumerate() {
            let tolerance = if plan.is_short() { short } else { long };
            for (number, (member, quarters)) in self.0.iter().enumerate() {
                let tolerance = if number == 0 { tolerance } else { tolerance.max(restarted) };
                let values =
                    quarters.each_ref().map(|samples| samples.iter().map(|all| all[index]).collect::<Vec<_>>());
                let bands = values.each_ref().map(|values| band(values));
                let cells = bands
                    .map(|band| band.map_or("-".into(), |band| format!("{}-{}", band.low / unit, band.high / unit)));
                let cells = cells.map(|cell| format!("{cell:>12}")).concat();
                let peak = values.iter().flatten().max().unwrap_or(&0) / unit;
                let verdict = match grows(&bands[1..], tolerance) {
                    Some(false) => "flat",
                    Some(true) => "GROWS",
                    None => "too few samples",
                };
                println!("{member} {resource:13}{cells}{peak:>8}{:>11}  {verdict}", tolerance / unit);
                if verdict != "flat" {
                    grown.push(format!("{member} {resource}"));
                }
            }
        }
        grown
    }
}

/// `None` if the process is exiting.
fn measure(member: &Member) -> Option<[u64; 4]> {
    let process = Path::new("/proc").join(member.pid().to_string());
    let status = fs::read_to_string(process.join("status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok();
    let (memory_kib, threads): (u64, u64) = (field("VmRSS:")?, field("Threads:")?);
    let descriptors = fs::read_dir(process.join("fd")).ok()?.count() as u64;
    Some([memory_kib << 10, descriptors, threads, disk_bytes(&member.data)])
}

/// The allocated size of a directory's files. Files may disappear meanwhile.
fn disk_bytes(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.blocks() * 512),
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(size).sum()
}
