//! Runs `etcdctl archive run`, and waits for its metrics and log lines.

use crate::{Member, Ports, Stopped, http1, ours, until};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::Value;
use std::path::Path;

/// Lines of the log that are printed when a test fails.
const LOG_LINES_SHOWN: usize = 40;

/// One archiver. Dropping it kills its process.
pub struct Archiver {
    /// The launcher. Its client port serves the metrics.
    pub process: Member,
    _ports: Ports,
}

impl Archiver {
    /// An archiver whose log and temporary files are in `directory`. Does not start the process.
    pub fn plan(directory: &Path, location: &str, endpoints: &str) -> Archiver {
        let ports = Ports::reserve();
        let port = ports.port(0);
        let mut process = Member::new(&format!("archiver-{port}"), ours("etcdctl"), directory, port, 0);
        // An earlier archiver may have had this port, and thus this file.
        process.log = process.log.rest();
        process.flags(&["archive", "run", location, "--endpoints", endpoints, "--listen-metrics", &process.endpoint()]);
        process.environment.push(("TMPDIR".to_owned(), directory.display().to_string()));
        process.working_directory = Some(directory.to_owned());
        Archiver { process, _ports: ports }
    }

    /// The value of `quorate_archive_NAME`. Waits until the process listens.
    pub async fn metric(&self, name: &str) -> f64 {
        let get = async || http1::try_get(self.process.client_port, "/metrics").await.ok();
        let (page, start) = (until("the archiver listens", get).await.text(), format!("quorate_archive_{name} "));
        let value = page.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok());
        value.unwrap_or_else(|| panic!("no metric {name}: {page}"))
    }

    /// Waits until a metric has at least this value.
    pub async fn reaches(&self, name: &str, value: f64) {
        until(&format!("{name} is {value}"), async || (self.metric(name).await >= value).then_some(())).await;
    }

    /// Waits until this revision can be restored.
    pub async fn stored(&self, revision: i64) {
        self.reaches("restorable_revision", revision as f64).await;
    }

    /// Waits for the first line with this `msg`, and returns it.
    pub async fn logged(&self, message: &str) -> Value {
        let line = self.process.logged(&format!("\"msg\":{}", Value::from(message))).await;
        serde_json::from_str(&line).expect("a record")
    }

    /// Sends SIGTERM. The process must exit with 0.
    pub async fn stop(&mut self) -> Stopped {
        let stopped = self.process.terminate().await;
        assert_eq!(stopped.status.code(), Some(0));
        stopped
    }
}

impl Drop for Archiver {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("\n--- the end of {}\n{}", self.process.log, self.process.log.tail(LOG_LINES_SHOWN));
        }
    }
}

/// Exchanges a directory with an empty file, so that every access below it fails. A second call undoes this.
pub fn toggle_outage(directory: &Path) {
    let other = directory.with_extension("outage");
    if !other.exists() {
        std::fs::write(&other, "").expect("the parent directory can be written");
    }
    renameat_with(CWD, directory, CWD, &other, RenameFlags::EXCHANGE).expect("the file system can exchange names");
}
