//! After shutdown, a member terminates by the signal that it received. systemd would treat a non-zero exit code as a
//! failure.

use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use testkit::{Cluster, Stopped};

#[tokio::test]
async fn a_member_terminates_by_the_signal_that_stopped_it() {
    let mut cluster = Cluster::start("dies-of-signal", 1, &[]).await;
    for signal in [Signal::TERM, Signal::INT] {
        cluster.members[0].signal(signal);
        let Stopped { status, log: output, .. } = cluster.members[0].ended().await;
        assert_eq!(status.signal(), Some(signal.as_raw()), "{status}");
        assert!(output.lines().last().is_some_and(|line| line.contains("closed etcd server")), "{output}");
        cluster.members[0].start();
        cluster.leader().await;
    }
}

/// A signal's bit in the masks of `/proc/PID/status`.
fn bit(signal: Signal) -> u64 {
    1 << (signal.as_raw() - 1)
}

#[tokio::test]
async fn a_signal_during_recovery_terminates_immediately() {
    let mut cluster = Cluster::start("reads-its-data", 1, &[]).await;
    cluster.members[0].signal(Signal::TERM);
    cluster.members[0].ended().await;
    // Opening this segment blocks forever, because the FIFO has no writer.
    let endless = cluster.members[0].data.join("member/log/00000000000000ff.wal");
    mkfifoat(CWD, endless, Mode::RUSR | Mode::WUSR).expect("a FIFO can be created");
    for signal in [Signal::TERM, Signal::INT] {
        cluster.members[0].start();
        testkit::until("it listens for signals", async || {
            let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.members[0].pid())).ok()?;
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
            let caught = u64::from_str_radix(caught.trim(), 16).ok()?;
            [Signal::TERM, Signal::INT].iter().all(|signal| caught & bit(*signal) != 0).then_some(())
        })
        .await;
        cluster.members[0].signal(signal);
        assert_eq!(cluster.members[0].ended().await.status.signal(), Some(signal.as_raw()));
    }
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use rustix::process::{Pid, kill_process};
    use std::path::PathBuf;
    use testkit::{Member, command};

    /// Makes `member` process 1 of a namespace, as in a container.
    fn contain(member: &mut Member) {
        testkit::tier::require("privileged");
        let mut arguments = vec!["--pid", "--fork", "--kill-child"];
        if !rustix::process::geteuid().is_root() {
            arguments.push("--map-root-user");
        }
        let works = command::new("unshare").args(&arguments).arg("true").status();
        let works = works.expect("unshare is needed: apt-get install util-linux").success();
        assert!(works, "a namespace cannot be created: run as root, or allow user namespaces");
        let mut arguments: Vec<String> = arguments.into_iter().map(str::to_owned).collect();
        arguments.push(member.program.display().to_string());
        arguments.append(&mut member.arguments);
        member.arguments = arguments;
        member.program = PathBuf::from("unshare");
    }

    #[tokio::test]
    async fn pid_1_of_a_container_exits_with_0() {
        let mut cluster = Cluster::plan("process-1", 1, &[]);
        contain(&mut cluster.members[0]);
        cluster.start_all();
        cluster.leader().await;
        // `unshare` exits with the status of its child.
        let unshare = cluster.members[0].pid();
        let children = std::fs::read_to_string(format!("/proc/{unshare}/task/{unshare}/children"))
            .expect("the process is running");
        let first = children.trim().parse().ok().and_then(Pid::from_raw).expect("it has one child");
        kill_process(first, Signal::TERM).expect("the process can be signalled");
        let Stopped { status, log, .. } = cluster.members[0].ended().await;
        assert_eq!(status.code(), Some(0), "{status}: {log}");
    }
}
