//! The playground runs a cluster with one command. It prints a banner, survives the loss of a member, leaves no process
//! behind, and validates its directory.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use testkit::terminal::Terminal;
use testkit::{Member, Ports, Process, Scratch, put_request};

/// A running `etcd playground`, stopped when dropped.
struct Playground {
    directory: PathBuf,
    /// None after the process has exited.
    process: Option<Process>,
}

/// Resets SIGHUP to its default. If the tests run under `nohup`, children would inherit that it is ignored.
fn command(directory: &Path, base_port: u16, flags: &[&str]) -> Command {
    command_with("--default-signal=HUP", directory, base_port, flags)
}

/// `hangups` is the option of `env` that sets the SIGHUP disposition. `env` execs the program, so the pid stays.
fn command_with(hangups: &str, directory: &Path, base_port: u16, flags: &[&str]) -> Command {
    let mut command = testkit::command::new("env");
    command.arg(hangups).arg(testkit::our_program());
    command.args(["playground", "--base-port", &base_port.to_string(), "--data-dir"]);
    command.arg(directory.join("data")).args(flags).stdin(Stdio::null());
    command
}

impl Playground {
    fn start(directory: &Path, ports: &Ports, flags: &[&str]) -> Playground {
        Playground::run(command(directory, ports.port(0), flags), directory)
    }

    fn run(mut command: Command, directory: &Path) -> Playground {
        let file = |name| File::create(directory.join(name)).expect("the directory can be written");
        command.stdout(file("out")).stderr(file("err"));
        let process = Some(Process::spawn(&mut command).expect("the program starts"));
        Playground { directory: directory.to_owned(), process }
    }

    fn process(&self) -> &Process {
        self.process.as_ref().expect("the process is running")
    }

    async fn wait_for_banner(&self) {
        self.wait_for("out", " is running: ").await;
    }

    /// Waits until one of its output files contains this text.
    async fn wait_for(&self, file: &str, message: &str) {
        let path = self.directory.join(file);
        let output = || std::fs::read_to_string(&path).unwrap_or_default();
        testkit::until(message, async || output().contains(message).then_some(())).await;
    }

    /// Sends the signal and waits for the exit status.
    fn end(&mut self, signal: Signal) -> Option<ExitStatus> {
        let mut process = self.process.take()?;
        if process.exit_status().is_none() {
            process.signal(signal);
        }
        process.wait()
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        // Stop gracefully, because the members are separate processes.
        self.end(Signal::INT);
    }
}

/// The running members of the playground in this directory, by number.
fn running(directory: &Path) -> Vec<(u16, Pid)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").expect("there is /proc").flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
        // Empty for zombie processes.
        let cmdline = std::fs::read_to_string(entry.path().join("cmdline")).unwrap_or_default();
        let is_member = |number: &u16| {
            let data = directory.join("data").join(format!("m{number}"));
            cmdline.split('\0').any(|word| Path::new(word) == data)
        };
        found.extend((1..=7).find(is_member).zip(Pid::from_raw(pid)));
    }
    found.sort_by_key(|(number, _)| *number);
    found
}

fn kill(directory: &Path, number: u16) {
    let (_, pid) = running(directory).into_iter().find(|(found, _)| *found == number).expect("the process is running");
    kill_process(pid, Signal::KILL).expect("the process can be signalled");
}

/// Runs a playground that must exit with code 1. Returns its output.
fn refused(directory: &Path, base_port: u16, flags: &[&str]) -> String {
    let file = || File::create(directory.join("refused")).expect("the directory can be written");
    let process = Process::spawn(command(directory, base_port, flags).stdout(file()).stderr(file()));
    let ended = process.expect("the program starts").wait().expect("the process exits");
    assert_eq!(ended.code(), Some(1));
    std::fs::read_to_string(directory.join("refused")).expect("it was written")
}

/// Whether the program under test comes from the profile `dev`, or from one that inherits it.
fn is_quick_build() -> bool {
    ["debug/etcd", "optimised/etcd"].iter().any(|path| testkit::our_program().ends_with(path))
}

#[tokio::test]
async fn the_playground_starts_stops_and_keeps_its_data() {
    let (directory, ports) = (Scratch::new("playground"), Ports::reserve());
    let output = || std::fs::read_to_string(directory.join("out")).unwrap_or_default();
    let member = |number: u16| {
        let port = ports.port(0) + 10 * number;
        Member::new("m", testkit::our_program(), &directory, port, port + 1)
    };
    let log = directory.join("data/m1.log");
    for round in 0..2 {
        let mut playground = Playground::start(&directory, &ports, &[]);
        playground.wait_for_banner().await;
        let beginning = testkit::Log::new(&log).through("a record", |line| line.contains('{')).await;
        assert_eq!(beginning.starts_with("half a line\n{"), round == 1);
        for number in 0..3 {
            let endpoint = format!("127.0.0.1:{}", ports.port(0) + 10 * number);
            playground.wait_for("out", &endpoint).await;
        }
        let client = member(2).client();
        if round == 0 {
            let put = put_request("name", "joe");
            member(0).client().put(put).await.expect("a put");
        }
        let name = proto::etcdserverpb::RangeRequest { key: "name".into(), ..Default::default() };
        assert_eq!(client.range(name).await.expect("a range").kvs[0].value, "joe");
        let ended = playground.end(Signal::INT).expect("it stops on SIGINT");
        assert_eq!(ended.code(), Some(0));
        assert!(output().contains("stopped; the data stays in"), "{}", output());
        assert_eq!(running(&directory), []);
        std::fs::write(&log, "half a line").expect("the log can be written");
    }
}

#[tokio::test]
async fn the_playground_runs_until_its_last_member_exits() {
    let (directory, ports) = (Scratch::new("playground-loss"), Ports::reserve());
    let mut playground = Playground::start(&directory, &ports, &[]);
    playground.wait_for_banner().await;
    kill(&directory, 1);
    playground.wait_for("err", "member m1 exited with signal 9 (SIGKILL) (log: ").await;
    playground.wait_for("err", "2 of 3 members still up, 2 needed: the cluster is still available").await;
    let etcdctl = |words: &[&str]| {
        let mut command = testkit::command::new(directory.join("data/etcdctl"));
        testkit::command::run(command.args(words).current_dir(&*directory), b"").status.success().then_some(())
    };
    testkit::until("its etcdctl finds the other members", async || etcdctl(&["put", "name", "joe"])).await;
    etcdctl(&["snapshot", "save", "backup.db"]).expect("it chooses one member that is up");
    let third = Member::new("m", testkit::our_program(), &directory, ports.port(0) + 20, ports.port(1) + 20);
    let id = third.status().await.and_then(|status| status.header).expect("a header").member_id;
    testkit::until("it skips the first member", async || {
        etcdctl(&["--command-timeout=300ms", "move-leader", &format!("{id:x}")])
    })
    .await;
    kill(&directory, 3);
    playground.wait_for("err", "1 of 3 members still up, 2 needed: quorum lost").await;
    kill(&directory, 2);
    let ended = playground.process.take().expect("it was started").wait().expect("the process exits");
    assert_eq!(ended.code(), Some(1));
    playground.wait_for("err", "all members have exited").await;
}

/// Like a new user, runs each line in a shell in another directory, after the `export` line if there is one.
#[tokio::test]
async fn the_commands_that_the_playground_prints_run_as_printed() {
    for flags in [&["--members", "1"][..], &["--members", "1", "--tls"]] {
        let (directory, ports) = (Scratch::new("playground's words"), Ports::reserve());
        let mut playground = Playground::start(&directory, &ports, flags);
        playground.wait_for_banner().await;
        playground.wait_for("out", "Ctrl-C stops the cluster").await;
        let output = std::fs::read_to_string(directory.join("out")).expect("the banner");
        assert!(!output.contains("Kill a member"), "the playground ends with its only member: {output}");
        assert_eq!(output.contains("This build is not optimised"), is_quick_build());
        let variables = output.lines().find(|line| line.trim().starts_with("export ")).unwrap_or_default();
        assert_eq!(variables.is_empty(), flags.len() == 2, "{output}");
        let lines: Vec<&str> = output.lines().filter(|line| line.contains("/etcdctl'")).map(str::trim).collect();
        // The watch never exits.
        let [put, get, health, doctor, _watch, set] = lines[..] else { panic!("{output}") };
        for (line, answer) in [
            (put, "OK\n"),
            (get, "name\njoe\n"),
            (health, " is healthy: "),
            (doctor, "m1 is the leader"),
            (set, "joe\n"),
        ] {
            let line = format!("{variables}\n{line}");
            let output = testkit::command::run(testkit::command::new("sh").args(["-c", &line]).current_dir("/"), b"");
            let text = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success() && text.contains(answer), "{line}: {output:?}");
        }
        assert!(output.contains(&format!("://127.0.0.1:{}/console/\n", ports.port(0))), "{output}");
        assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    }
}

#[tokio::test]
async fn a_member_whose_data_is_deleted_as_printed_rejoins() {
    let (directory, ports) = (Scratch::new("playground's rejoin"), Ports::reserve());
    let mut terminal = Terminal::run(&mut command(&directory, ports.port(0), &[]), 400);
    let screen = terminal.wait_for(&["Ctrl-C stops the cluster"]);
    let run = |text: &str| {
        let line = screen.lines().find(|line| line.contains(text)).expect("the command is printed");
        let mut shell = Terminal::run(testkit::command::new("sh").args(["-c", line]).current_dir("/"), 400);
        testkit::poll(|| shell.process.exit_status(), Option::is_some);
        shell.output()
    };
    let voter =
        || run(" member list").lines().find(|it| it.contains(" m3,") && it.contains("false")).map(str::to_owned);
    assert_eq!(run(" put name").trim(), "OK");
    let old = testkit::poll(voter, Option::is_some);
    assert_eq!(run("rm -rf "), "");
    terminal.wait_for(&["member m3 restarted"]);
    testkit::poll(voter, |new| new.is_some() && *new != old);
    testkit::poll(|| run(" get name"), |output| output.contains("joe"));
    terminal.process.signal(Signal::INT);
    terminal.wait_for(&["stopped; the data stays in"]);
}

/// A member without data rejoins. If a member cannot start, the others continue.
#[tokio::test]
async fn the_playground_starts_again_with_a_majority() {
    let (directory, ports) = (Scratch::new("playground-majority"), Ports::reserve());
    let mut playground = Playground::start(&directory, &ports, &[]);
    playground.wait_for_banner().await;
    let first = Member::new("m", testkit::our_program(), &directory, ports.port(0), ports.port(1));
    first.client().put(put_request("name", "joe")).await.expect("a put");
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    std::fs::remove_dir_all(directory.join("data/m2")).expect("it exists");
    let mut playground = Playground::start(&directory, &ports, &[]);
    playground.wait_for_banner().await;
    let second = Member::new("m", testkit::our_program(), &directory, ports.port(10), ports.port(11));
    testkit::until("it is a voter", async || second.client().put(put_request("name", "joe")).await.ok()).await;
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    std::fs::remove_dir_all(directory.join("data/m2")).expect("it exists");
    std::fs::create_dir_all(directory.join("data/m2/restore.partial")).expect("a directory");
    let mut playground = Playground::start(&directory, &ports, &[]);
    playground.wait_for("err", "a restore that was interrupted").await;
    playground.wait_for("err", "continuing with the other members, which have the data").await;
    playground.wait_for("out", "m2 has exited").await;
    testkit::appears(&first.client(), "name").await;
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
}

/// Follows the printed instructions: `kill -9` of a member's pid, then the restart command.
#[tokio::test]
async fn sigusr1_restarts_killed_members() {
    let (directory, ports) = (Scratch::new("playground-again"), Ports::reserve());
    let mut playground = Playground::start(&directory, &ports, &[]);
    playground.wait_for_banner().await;
    let me = playground.process().pid();
    let before = running(&directory);
    playground.wait_for("out", &format!("m2 {}", before[1].1.as_raw_nonzero())).await;
    for number in [2, 3] {
        kill(&directory, number);
        playground.wait_for("err", &format!("member m{number} exited with signal 9 (SIGKILL)")).await;

        let mut doctor = testkit::command::new(testkit::ours("etcdctl"));
        doctor.args(["doctor", "--endpoints", &format!("127.0.0.1:{}", ports.port(0))]);
        let doctor = || String::from_utf8(testkit::command::run(&mut doctor, b"").stdout).expect("text");
        let advice = testkit::poll(doctor, |advice| advice.contains(&format!("kill -USR1 {me}")));
        assert!(!advice.contains("systemctl") && !advice.contains("journalctl"), "{advice}");
    }
    playground.wait_for("err", &format!("quorum lost; kill -USR1 {me} restarts the exited members")).await;
    playground.process().signal(Signal::USR1);
    for number in [2, 3] {
        playground.wait_for("out", &format!("member m{number} restarted, pid ")).await;
        let port = ports.port(0) + 10 * (number - 1);
        let member = Member::new("m", testkit::our_program(), &directory, port, port + 1);
        testkit::until("the member accepts writes", async || {
            member.client().put(put_request("name", "joe")).await.ok()
        })
        .await;
    }
    // With all members running, the signal has no effect.
    playground.process().signal(Signal::USR1);
    let after = running(&directory);
    assert_eq!(after.len(), 3);
    assert!(after[0] == before[0] && after[1] != before[1] && after[2] != before[2], "{before:?} {after:?}");
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    assert_eq!(running(&directory), []);
    let output = std::fs::read_to_string(directory.join("out")).expect("it was written");
    assert_eq!(output.matches(" restarted, pid ").count(), 2, "{output}");

    // The lines in the file `commands` start a member too.
    let commands = std::fs::read_to_string(directory.join("data/commands")).expect("it is written");
    let first = commands.lines().find(|line| line.contains("--name m1 ")).expect("a line for each");
    let mut shell = testkit::command::new("sh");
    shell.args(["-c", &format!("exec {first}")]);
    let _by_hand = Process::spawn_logged(&mut shell, &directory.join("by-hand")).expect("a shell");
    testkit::Log::new(directory.join("by-hand")).line("starting an etcd server").await;
}

#[tokio::test]
async fn a_failed_start_leaves_no_files_and_foreign_directories_are_refused() {
    let (directory, ports) = (Scratch::new("playground-refused"), Ports::reserve());
    let taken = std::net::TcpListener::bind(("127.0.0.1", ports.port(10))).expect("the reserved port is free");
    let error = refused(&directory, ports.port(0), &[]);
    assert!(
        error.contains(&format!("port {}, where member m2", ports.port(10))) && error.contains("--base-port"),
        "{error}"
    );
    assert!(!directory.join("data").exists(), "an empty directory stays");
    drop(taken);

    let data = directory.join("data");
    std::fs::create_dir_all(data.join("member/snap")).expect("a directory");
    std::fs::write(data.join("letters.txt"), "dear").expect("a file");
    let error = refused(&directory, ports.port(0), &[]);
    assert!(
        error.contains("(--data-dir) is not a playground directory") && error.contains("(letters.txt, member)"),
        "{error}"
    );
    let left: Vec<_> =
        std::fs::read_dir(&data).expect("it exists").map(|entry| entry.expect("an entry").file_name()).collect();
    assert_eq!(left.len(), 2, "no file was added: {left:?}");
    std::fs::remove_dir_all(&data).expect("the directory can be removed");
    std::fs::create_dir_all(data.join("lost+found")).expect("a directory");
    let mut playground = Playground::start(&directory, &ports, &["--members", "1"]);
    playground.wait_for_banner().await;
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
}

#[tokio::test]
async fn the_playground_leaves_no_member_behind() {
    let (directory, ports) = (Scratch::new("playground-orphans"), Ports::reserve());
    for (signal, code) in [(Signal::HUP, Some(0)), (Signal::KILL, None)] {
        let mut playground = Playground::start(&directory, &ports, &[]);
        playground.wait_for_banner().await;
        assert_eq!(running(&directory).len(), 3);
        let ended = playground.end(signal).expect("the process exits");
        assert_eq!(ended.code(), code, "{signal:?}");
        testkit::until("no member runs", async || running(&directory).is_empty().then_some(())).await;
    }
    // Under `nohup`, it survives SIGHUP and still supervises its members.
    let nohup = command_with("--ignore-signal=HUP", &directory, ports.port(0), &[]);
    let mut playground = Playground::run(nohup, &directory);
    playground.wait_for_banner().await;
    playground.process().signal(Signal::HUP);
    kill(&directory, 2);
    playground.wait_for("err", "2 of 3 members still up, 2 needed: the cluster is still available").await;
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    // It also runs if its stdout is a closed pipe.
    let process = Process::spawn(command(&directory, ports.port(0), &[]).stdout(testkit::command::closed_pipe()));
    let process = Some(process.expect("the program starts"));
    let mut playground = Playground { directory: directory.to_path_buf(), process };
    let first = Member::new("m", testkit::our_program(), &directory, ports.port(0), ports.port(1));
    testkit::until("the member accepts writes", async || first.client().put(put_request("name", "joe")).await.ok())
        .await;
    let ended = playground.end(Signal::INT).expect("it stops on SIGINT");
    assert_eq!(ended.code(), Some(0));
    assert_eq!(running(&directory), []);
}

#[tokio::test]
async fn the_playground_refuses_flags_that_conflict_with_its_directory() {
    let (directory, ports) = (Scratch::new("playground-home"), Ports::reserve());
    let (port, other) = (ports.port(0), ports.port(4));
    let mut playground = Playground::start(&directory, &ports, &["--members", "1"]);
    playground.wait_for_banner().await;
    let log = || std::fs::metadata(directory.join("data/m1.log")).expect("there is a log").len();
    let before = log();
    let error = refused(&directory, other, &["--members", "1"]);
    assert!(error.starts_with("playground: ") && error.contains("is in use by another playground"), "{error}");
    assert!(!error.contains("stopping"), "{error}");
    assert!(log() >= before, "the log was truncated");
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));

    let made = format!("was created with --members 1 --base-port {port}, not with");
    for (base_port, flags) in [(port, ["--members", "3"]), (other, ["--members", "1"])] {
        let error = refused(&directory, base_port, &flags);
        assert!(error.contains(&made) && error.contains(&format!("give --members 1 --base-port {port}")), "{error}");
    }
    // Without the file `made-with`, the number of members is still checked.
    std::fs::remove_file(directory.join("data/made-with")).expect("it was written");
    let error = refused(&directory, port, &["--members", "5"]);
    assert!(error.contains("was created with --members 1, not with --members 5: give --members 1"), "{error}");
    let mut playground = Playground::start(&directory, &ports, &["--members", "1"]);
    playground.wait_for_banner().await;
    assert_eq!(playground.end(Signal::INT).expect("it stops").code(), Some(0));
    let error = refused(&directory, other, &["--members", "1"]);
    assert!(error.contains(&made), "{error}");
    assert!(log() > before, "a restart appends to the log");
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn the_loss_of_two_members_data_is_explained() {
        let (directory, ports) = (Scratch::new("playground-lost-majority"), Ports::reserve());
        let playground = Playground::start(&directory, &ports, &[]);
        playground.wait_for_banner().await;
        let survivor = Member::new("m", testkit::our_program(), &directory, ports.port(0), ports.port(1));
        survivor.client().put(put_request("name", "joe")).await.expect("a put");
        for number in [2, 3] {
            kill(&directory, number);
        }
        playground.wait_for("err", "quorum lost").await;
        for name in ["data/m2", "data/m3"] {
            std::fs::remove_dir_all(directory.join(name)).expect("it exists");
        }
        playground.process().signal(Signal::USR1);
        playground.wait_for("err", "none is healthy; see their logs. Members cannot rejoin").await;
    }
}

#[tokio::test]
async fn its_etcdctl_reaches_it_or_says_where_a_variable_leads() {
    let (directory, ports) = (Scratch::new("playground-variable"), Ports::reserve());
    let playground = Playground::start(&directory, &ports, &["--members", "1"]);
    let other = testkit::Cluster::start("playground-other", 1, &[]).await;
    playground.wait_for_banner().await;

    for (endpoint, warns) in [(other.members[0].endpoint(), true), (format!("localhost:{}", ports.port(0)), false)] {
        let mut etcdctl = testkit::command::new(directory.join("data/etcdctl"));
        let output = testkit::command::run(etcdctl.args(["del", "name"]).env("ETCDCTL_ENDPOINTS", &endpoint), b"");
        assert_eq!(format!("{output:?}").contains(&format!("goes to {endpoint}")), warns, "{output:?}");
    }

    let init =
        format!("{} cluster init --output cluster m1=127.0.0.1:{}", testkit::ours("etcdutl").display(), ports.port(4));
    let line = format!("{init} >&2; . cluster/admin/env; data/etcdctl --command-timeout=30s put name joe");
    let mut shell = testkit::command::new("bash");
    assert_eq!(testkit::command::succeed(shell.args(["-ec", &line]).current_dir(&*directory), b""), "OK\n");
}
