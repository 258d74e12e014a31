//! Waiting for the programs that a test has started.

use std::process::{Child, Command, Output};
use std::sync::mpsc;
use std::time::Duration;

/// How long a program may run.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits for a program to exit and returns its output. Kills it and panics on timeout.
pub fn wait_for_exit(child: Child, title: &str) -> Output {
    let pid = child.id().to_string();
    let (sender, result) = mpsc::channel();
    // The thread exits when the child does.
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    let result = result.recv_timeout(TIMEOUT);
    let output = result.unwrap_or_else(|_| {
        let _ = Command::new("kill").args(["-KILL", &pid]).status();
        panic!("{title} did not exit within {TIMEOUT:?}");
    });
    output.expect("a child can be waited for")
}
