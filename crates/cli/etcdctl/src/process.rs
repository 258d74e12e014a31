//! Exit statuses and spawn errors, formatted as by Go's `os/exec` and `syscall`.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use syntax::go::{quote, system_error};

/// Go's `syscall` names for signals, starting at signal 1.
const SIGNALS: [&str; 15] = [
    "hangup",
    "interrupt",
    "quit",
    "illegal instruction",
    "trace/breakpoint trap",
    "aborted",
    "bus error",
    "floating point exception",
    "killed",
    "user defined signal 1",
    "segmentation fault",
    "user defined signal 2",
    "broken pipe",
    "alarm clock",
    "terminated",
];

/// `exit status 3` or `signal: killed`.
pub fn ended(status: ExitStatus) -> String {
    let Some(signal) = status.signal() else {
        return format!("exit status {}", status.code().unwrap_or_default());
    };
    let name = usize::try_from(signal).ok().and_then(|signal| SIGNALS.get(signal.checked_sub(1)?));
    let name = name.map_or_else(|| format!("signal {signal}"), |name| (*name).to_owned());
    let core = if status.core_dumped() { " (core dumped)" } else { "" };
    format!("signal: {name}{core}")
}

/// Why a program did not start.
pub fn not_started(program: &[u8], error: &io::Error) -> String {
    if !program.contains(&b'/') && matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) {
        return format!("exec: {}: executable file not found in $PATH", quote(program));
    }
    format!("fork/exec {}: {}", String::from_utf8_lossy(program), system_error(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_statuses_match_go() {
        const DUMPED: i32 = 0x80;
        for (raw, text) in [
            (0, "exit status 0"),
            (7 << 8, "exit status 7"),
            (9, "signal: killed"),
            (15, "signal: terminated"),
            (11 | DUMPED, "signal: segmentation fault (core dumped)"),
            (35, "signal: signal 35"),
        ] {
            assert_eq!(ended(ExitStatus::from_raw(raw)), text);
        }
    }

    #[test]
    fn spawn_errors_match_go() {
        let missing = io::Error::from_raw_os_error(2);
        assert_eq!(not_started(b"nope", &missing), "exec: \"nope\": executable file not found in $PATH");
        assert_eq!(not_started(b"/nope", &missing), "fork/exec /nope: no such file or directory");
        let denied = io::Error::from_raw_os_error(13);
        assert_eq!(not_started(b"/etc", &denied), "fork/exec /etc: permission denied");
    }
}
