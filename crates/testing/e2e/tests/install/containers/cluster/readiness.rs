//! The readiness probe of one container. It never blocks, because a member without a quorum may answer late.

use crate::containers::kubelet;
use crate::network::Host;
use serde_json::Value;
use std::process::Stdio;
use std::time::Instant;
use testkit::Process;

#[derive(Default)]
pub struct Readiness {
    pub is_ready: bool,
    failures: u64,
    request: Option<Process>,
    sent_at: Option<Instant>,
}

impl Readiness {
    /// Collects the result of the last request, or sends the next one if it is due.
    pub fn probe(&mut self, pod: &Value, node: &Host, host: &Host) {
        let Some(probe) = kubelet::container(pod).get("readinessProbe") else {
            self.is_ready = true;
            return;
        };
        let setting = |name: &str| probe[name].as_u64().unwrap();
        // A kubelet may also probe more often while a container is not ready.
        let period = if self.is_ready { setting("periodSeconds") } else { 1 };
        if let Some(request) = &mut self.request {
            let Some(status) = request.exit_status() else { return };
            self.request = None;
            self.failures = if status.success() { 0 } else { self.failures + 1 };
            self.is_ready = status.success() || (self.is_ready && self.failures < setting("failureThreshold"));
        } else if self.sent_at.is_none_or(|time| time.elapsed().as_secs() >= period) {
            let mut curl = node.curl();
            curl.args(["--fail", "--max-time", &setting("timeoutSeconds").to_string()]);
            curl.arg(kubelet::probe_url(pod, "readinessProbe", host)).stdout(Stdio::null());
            self.request = Some(Process::spawn(&mut curl).unwrap());
            self.sent_at = Some(Instant::now());
        }
    }
}
