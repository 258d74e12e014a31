//! `bench dump`: the time and the peak memory of `etcdctl load` and `etcdctl dump` for many small keys.
//!
//! The first load fills an empty cluster from a generated file. The dump must then equal that file.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testkit::Log;

use crate::cluster::{Cluster, Shape};
use crate::{machine, started};

/// How often the peak memory is read. It is gone when the process has exited.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(3600);

/// What is measured, as a script that gets `etcdctl` as `$0`, and a part of the output that shows its work.
const STEPS: [(&str, &str, &str); 5] = [
    ("load new keys from standard input", r#"exec "$0" load - --yes < keys.yaml"#, "To change: 0. To delete: 0."),
    ("dump as YAML", r#"exec "$0" dump /bench/ --output dump.yaml"#, "Dumped"),
    ("dump as JSON", r#"exec "$0" dump /bench/ --output dump.json"#, "Dumped"),
    ("load unchanged keys from JSON", r#"exec "$0" load dump.json --prune /bench/"#, "Nothing to change"),
    ("load changed keys", r#"exec "$0" load changed.yaml --prune /bench/ --yes"#, "Unchanged: 0."),
];

/// What to measure.
pub struct Settings {
    pub etcdctl: PathBuf,
    /// The `etcd` program of the members.
    pub server: PathBuf,
    pub members: usize,
    pub keys: usize,
    /// Receives the files. The cluster's directory is next to it.
    pub directory: PathBuf,
}

/// Prints a line for each step.
///
/// # Errors
/// When a command fails, or the dump differs from what was loaded.
pub fn run(settings: &Settings) -> Result<()> {
    let directory = &settings.directory;
    started::make_directory(directory)?;
    generate(&directory.join("keys.yaml"), settings.keys, 'a')?;
    generate(&directory.join("changed.yaml"), settings.keys, 'b')?;
    let shape = Shape { members: settings.members, is_secured: false };
    let cluster = Cluster::start(&settings.server, &shape, &directory.with_extension("cluster"), &[])?;

    for (number, (name, script, expected)) in STEPS.into_iter().enumerate() {
        let mut command = testkit::command::new("sh");
        command.args(["-c", script]).arg(&settings.etcdctl).current_dir(directory);
        command.env("ETCDCTL_ENDPOINTS", &cluster.endpoint(0).address);
        let log = Log::new(directory.join(format!("{number}.log")));

        let began = Instant::now();
        let pid = started::spawn(&mut command, &log)?;
        let mut peak_bytes = 0;
        let status = loop {
            peak_bytes = peak_bytes.max(machine::peak_bytes(pid).unwrap_or(0));
            if let Some(status) = started::ended(pid) {
                break status;
            }
            ensure!(began.elapsed() < TIMEOUT, "{name}: the command has not ended after {TIMEOUT:?}");
            std::thread::sleep(SAMPLE_INTERVAL);
        };

        let output = log.tail(usize::MAX).to_string();
        ensure!(status.success() && output.contains(expected), "{name}: {status}\n{output}");
        println!("{name}: {:.1} s, {} MB", began.elapsed().as_secs_f64(), peak_bytes / 1_000_000);
    }

    let [loaded, dumped] = ["keys.yaml", "dump.yaml"].map(|name| std::fs::read(directory.join(name)));
    ensure!(loaded? == dumped?, "the dump differs from the file that was loaded");
    cluster.check_alive()
}

/// Writes what `dump` would write, for keys of 32 bytes and values of 64.
fn generate(path: &Path, keys: usize, letter: char) -> Result<()> {
    let mut file = BufWriter::new(File::create(path).with_context(|| format!("creating {}", path.display()))?);
    writeln!(file, "prefix: /bench/\nkeys:")?;
    for number in 0..keys {
        writeln!(file, "  /bench/services/{number:016}: {letter}{number:063}")?;
    }
    writeln!(file, "complete: true")?;
    Ok(file.flush()?)
}
