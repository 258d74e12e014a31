//! `etcd playground`: runs a local cluster for new users.
//!
//! Each member is a separate process with ordinary flags, so it behaves as in production.

use self::member::{Member, PARENT_PID_VARIABLE};
use clap::{Parser, builder::PossibleValuesParser, builder::TypedValueParser};
use commands::Commands;
use futures_util::future::{OptionFuture, join_all, select_all};
use keys::Keys;
use net::{Dialer, http_client};
use rustix::process::{Pid, Signal};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use tokio::signal::unix::SignalKind;
use workspace::{Layout, PORT_STEP, Workspace};

mod commands;
mod defaults;
mod greeting;
mod keys;
mod member;
mod workspace;

pub use defaults::add_endpoints;

/// How long a cluster may take to elect its first leader.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which members are polled for the first leader. HTTP offers no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a member may take to shut down gracefully.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before an automatic restart. A command that deletes the data finishes meanwhile.
const RESTART_DELAY: Duration = Duration::from_millis(500);
/// After a restart, the cluster is expected to be available within this time.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The end of a message about a cluster without a leader.
const LOST_MAJORITY_ADVICE: &str = "Members cannot rejoin if a majority has lost its data. To start an empty cluster \
    then, give another --data-dir. The other members may have the last copy of the data";
/// How much of a log's tail is searched for the reason for an exit.
const LOG_TAIL_BYTES: u64 = 64 << 10;

#[derive(Parser)]
#[command(
    name = "etcd playground",
    bin_name = "etcd playground",
    about = "Starts a cluster on this machine, prints its endpoints, and runs it until Ctrl-C",
    disable_version_flag = true
)]
struct Arguments {
    /// Number of members
    #[arg(long, default_value = "3", value_parser = PossibleValuesParser::new(["1", "3", "5", "7"]).map(|text| text.parse::<u16>().expect("the allowed values are numbers")))]
    members: u16,
    /// Where the members keep their data; kept for the next start
    #[arg(long, default_value = "playground.etcd")]
    data_dir: PathBuf,
    /// Client port of the first member; its peer port is the next, other members follow in steps of ten
    #[arg(long, default_value_t = 2379)]
    base_port: u16,
    /// Use mutual TLS on all connections, with generated certificates
    #[arg(long)]
    tls: bool,
}

/// Makes a playground member receive SIGTERM when the playground exits for any reason. Every `etcd` process calls this
/// at startup. Fails if the playground has already exited.
pub fn exit_with_parent() -> Result<(), String> {
    crate::exit::with_parent(PARENT_PID_VARIABLE, "the playground that started this member")
}

/// Runs the playground; returns the exit code.
pub fn main(arguments: Vec<String>) -> i32 {
    let arguments = match Arguments::try_parse_from(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            // A broken pipe gives the exit code that a shell reports for SIGPIPE.
            return match error.print() {
                Err(write_error) if write_error.kind() == std::io::ErrorKind::BrokenPipe => 128 + 13,
                _ => error.exit_code(),
            };
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a small runtime starts");
    match runtime.block_on(run(&arguments)) {
        Ok(code) => code,
        Err(reason) => {
            warn(&reason);
            1
        }
    }
}

/// Prints to stdout. Errors are ignored, so that a closed pipe does not prevent stopping the members.
fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// Prints a warning to stderr.
fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "playground: {text}");
}

/// Runs until all members have stopped, and returns the exit code. An error means that nothing was started.
async fn run(arguments: &Arguments) -> Result<i32, String> {
    let mut members = plan(arguments)?;
    let layout = Layout { members: arguments.members, base_port: arguments.base_port, tls: arguments.tls };
    // A failed start must not create the directory.
    if !arguments.data_dir.exists() {
        check_ports(&members)?;
    }
    let workspace = Workspace::open(&arguments.data_dir, layout)?;
    check_ports(&members)?;
    let mut signals = signals()?;
    let mut restart = listen_for(SignalKind::user_defined1())?;
    let stop_requested = select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv())));
    let keys = arguments.tls.then(|| Keys::open(&workspace.keys()?).map_err(|error| error.to_string())).transpose()?;
    let dialer = keys.as_ref().map_or_else(Dialer::default, Keys::dialer);
    let outcome = match Commands::of(&members, &workspace, keys) {
        Err(reason) => Err(reason),
        Ok(commands) => tokio::select! {
            _ = stop_requested => Ok(()),
            exit = serve(&mut members, &commands, &workspace, &dialer, &mut restart) => exit,
        },
    };
    let code = match outcome {
        Ok(()) => 0,
        Err(reason) => {
            warn(&reason);
            1
        }
    };
    let running = members.iter().filter(|member| member.child.is_some()).count();
    if running > 0 {
        print(&format!("\nstopping {} …\n", member_count(running)));
        stop(&mut members).await;
    }
    print(&format!("stopped; the data stays in {}\n", arguments.data_dir.display()));
    Ok(code)
}

/// The signals that stop the playground. SIGHUP stays ignored if it was ignored at startup, as under `nohup`.
fn signals() -> Result<Vec<tokio::signal::unix::Signal>, String> {
    let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
    if !os::ignores_hangup() {
        kinds.push(SignalKind::hangup());
    }
    kinds.into_iter().map(listen_for).collect()
}

fn listen_for(kind: SignalKind) -> Result<tokio::signal::unix::Signal, String> {
    tokio::signal::unix::signal(kind).map_err(|error| format!("cannot listen for signals: {error}"))
}

fn member_count(members: usize) -> String {
    match members {
        1 => "1 member".to_owned(),
        more => format!("{more} members"),
    }
}

fn plan(arguments: &Arguments) -> Result<Vec<Member>, String> {
    let highest = u32::from(arguments.base_port) + u32::from(arguments.members - 1) * u32::from(PORT_STEP) + 1;
    if arguments.base_port == 0 {
        return Err(
            "--base-port 0 is not a valid port: give the client port of the first member, for example 2379".to_owned()
        );
    }
    if highest > u32::from(u16::MAX) {
        return Err(format!(
            "--base-port {} is too high for {} members: the last would need port {highest}",
            arguments.base_port, arguments.members
        ));
    }
    Ok((0..arguments.members)
        .map(|number| {
            let client_port = arguments.base_port + number * PORT_STEP;
            let name = format!("m{}", number + 1);
            let data = arguments.data_dir.join(&name);
            let log = arguments.data_dir.join(format!("{name}.log"));
            Member {
                name,
                client_port,
                peer_port: client_port + 1,
                data,
                log,
                log_start: 0,
                child: None,
                failures: Vec::new(),
            }
        })
        .collect())
}

fn check_ports(members: &[Member]) -> Result<(), String> {
    for member in members {
        check_port(member.client_port, &member.name, "clients")?;
        check_port(member.peer_port, &member.name, "other members")?;
    }
    Ok(())
}

fn check_port(port: u16, name: &str, purpose: &str) -> Result<(), String> {
    match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "port {port}, where member {name} would listen for {purpose}, cannot be used: {error}; \
             choose other ports with --base-port, and a new directory for them with --data-dir"
        )),
    }
}

/// Starts the members, waits for a leader, prints the greeting, and runs until all members have exited. The signal
/// `restart` restarts exited members.
async fn serve(
    members: &mut [Member],
    commands: &Commands,
    workspace: &Workspace,
    dialer: &Dialer,
    restart: &mut tokio::signal::unix::Signal,
) -> Result<(), String> {
    let etcdctl = workspace.etcdctl()?;
    for member in &mut *members {
        commands.start(member)?;
    }
    let leader = wait_for_leader(members, commands, workspace, dialer).await?;
    workspace.save_layout()?;
    print(&greeting::text(members, &leader, commands, &etcdctl));
    let pid = std::process::id();
    let (count, quorum) = (members.len(), members.len() / 2 + 1);
    let mut restarted: Option<tokio::time::Instant> = None;
    loop {
        let check = OptionFuture::from(restarted.map(|time| tokio::time::sleep_until(time + RECOVERY_TIMEOUT)));
        tokio::select! {
            Some(()) = check => {
                restarted = None;
                if is_stuck(members, commands, dialer).await {
                    warn(&format!("the members run, but none is healthy; see their logs. {LOST_MAJORITY_ADVICE}"));
                }
            }
            exit = next_exit(members) => {
                let Some(exit) = exit else { break };
                if recover(members, commands, &exit).await {
                    restarted = Some(tokio::time::Instant::now());
                    continue;
                }
                warn(&exit.text);
                let summary = match members.iter().filter(|member| member.child.is_some()).count() {
                    0 => break,
                    up if up >= quorum => format!("{up} of {count} members still up, {quorum} needed: the cluster is still available"),
                    up => format!("{up} of {count} members still up, {quorum} needed: quorum lost"),
                };
                warn(&format!("{summary}; kill -USR1 {pid} restarts the exited members"));
            }
            _ = restart.recv() => {
                restarted = Some(tokio::time::Instant::now());
                for member in members.iter_mut().filter(|member| member.child.is_none()) {
                    start_again(member, commands);
                }
            }
        }
    }
    Err("all members have exited".to_owned())
}

/// Whether no member is healthy although enough of them run for a quorum.
async fn is_stuck(members: &[Member], commands: &Commands, dialer: &Dialer) -> bool {
    let running = members.iter().filter(|member| member.child.is_some());
    let urls: Vec<String> = running.map(|member| commands.url(member.client_port)).collect();
    let health = join_all(urls.chunks(1).map(|url| leader(dialer, url))).await;
    urls.len() > members.len() / 2 && health.iter().all(Option::is_none)
}

/// Restarts a member that has failed by itself, as a service manager would, if a quorum of the others runs. Returns
/// whether it has done so. A member that was killed or removed stays down.
async fn recover(members: &mut [Member], commands: &Commands, exit: &Exit) -> bool {
    let Some(code) = exit.code.filter(|code| members[exit.member].may_recover_from(*code)) else { return false };
    tokio::time::sleep(RESTART_DELAY).await;
    let states = members.iter_mut().filter_map(|member| member.child.as_mut()?.try_wait().ok());
    if states.filter(Option::is_none).count() <= members.len() / 2 {
        return false;
    }
    let member = &mut members[exit.member];
    warn(&format!(
        "member {} failed with exit status {code} (log: {}); restarting it",
        member.name,
        member.log.display()
    ));
    member.failures.push(code);
    start_again(member, commands);
    member.child.is_some()
}

fn start_again(member: &mut Member, commands: &Commands) {
    match commands.start(member) {
        Ok(()) => print(&format!("member {} restarted, pid {}\n", member.name, member.pid())),
        Err(reason) => warn(&reason),
    }
}

/// Waits for a leader and returns its name. On the first start, any exit is an error, because its cause is likely to
/// affect all members. On later starts a quorum is enough, because it has the data.
async fn wait_for_leader(
    members: &mut [Member],
    commands: &Commands,
    workspace: &Workspace,
    dialer: &Dialer,
) -> Result<String, String> {
    let quorum = members.len() / 2 + 1;
    let deadline = tokio::time::Instant::now() + START_TIMEOUT;
    loop {
        let up = members.iter().filter(|member| member.child.is_some());
        let (names, urls): (Vec<String>, Vec<String>) =
            up.map(|member| (member.name.clone(), commands.url(member.client_port))).unzip();
        tokio::select! {
            exit = next_exit(members) => {
                let exit = exit.unwrap_or_default();
                if !workspace.has_saved_layout() || urls.len() - 1 < quorum {
                    return Err(exit.text);
                }
                if !recover(members, commands, &exit).await {
                    warn(&format!("{}; continuing with the other members, which have the data", exit.text));
                }
            }
            leader = tokio::time::timeout_at(deadline, first_leader(dialer, &urls)) => {
                let Ok(leader) = leader else {
                    let logs: Vec<String> = members.iter().map(|member| member.log.display().to_string()).collect();
                    return Err(format!(
                        "no leader within {} s; see the members' logs: {}. {LOST_MAJORITY_ADVICE}",
                        START_TIMEOUT.as_secs(),
                        logs.join(", ")
                    ));
                };
                return Ok(leader.map_or("none of these members", |number| &names[number]).to_owned());
            }
        }
    }
}

/// The end of a member's process.
#[derive(Default)]
struct Exit {
    /// The index of the member.
    member: usize,
    /// `None` after a signal.
    code: Option<i32>,
    /// The description for the user.
    text: String,
}

/// Waits for a member to exit. Returns `None` if no member is running.
async fn next_exit(members: &mut [Member]) -> Option<Exit> {
    let running: Vec<_> = members
        .iter_mut()
        .enumerate()
        .filter_map(|(number, member)| Some((number, member.child.as_mut()?)))
        .map(|(number, child)| Box::pin(async move { (child.wait().await, number) }))
        .collect();
    if running.is_empty() {
        return None;
    }
    let ((status, member), ..) = select_all(running).await;
    let Member { name, log, log_start, child, .. } = &mut members[member];
    *child = None;
    let code = status.as_ref().ok().and_then(ExitStatus::code);
    let status = status.map_or_else(|error| error.to_string(), describe_exit);
    let detail = last_error(log, *log_start).map_or_else(String::new, |line| format!("; its last error: {line}"));
    Some(Exit { member, code, text: format!("member {name} exited with {status}{detail} (log: {})", log.display()) })
}

/// Describes an exit status, such as "signal 9 (SIGKILL)" or "exit status 1".
fn describe_exit(status: ExitStatus) -> String {
    status.to_string().replacen(": ", " ", 1)
}

/// The last error in a log after the offset `start`: a record of level error or above, or a plain-text line.
fn last_error(log: &Path, start: u64) -> Option<String> {
    let mut file = File::open(log).ok()?;
    let length = file.metadata().ok()?.len();
    let from = start.max(length.saturating_sub(LOG_TAIL_BYTES));
    file.seek(SeekFrom::Start(from)).ok()?;
    let mut end = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut end).ok()?;
    let end = String::from_utf8_lossy(&end);
    // After a seek into the middle of the log, the first line is incomplete. After SIGKILL, the last can be.
    let lines = end.rsplit_once('\n')?.0.lines().skip(usize::from(from > start));
    lines.filter(|line| is_error_line(line)).last().map(str::to_owned)
}

fn is_error_line(line: &str) -> bool {
    match serde_json::from_str::<serde_json::Value>(line) {
        Ok(record) => matches!(record["level"].as_str(), Some("error" | "panic" | "fatal")),
        Err(_) => !line.trim().is_empty(),
    }
}

/// Polls until every member is healthy. Returns `None` if the leader is a member that the user has added.
async fn first_leader(dialer: &Dialer, urls: &[String]) -> Option<usize> {
    let mut was_healthy = false;
    loop {
        match leader(dialer, urls).await {
            // A single round can miss a leader that has just changed.
            Some(leader) if leader.is_some() || was_healthy => return leader,
            other => was_healthy = other.is_some(),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// If every member is healthy, the index of the leader among them.
async fn leader(dialer: &Dialer, urls: &[String]) -> Option<Option<usize>> {
    let mut leader = None;
    for (number, url) in urls.iter().enumerate() {
        let healthy = http_client::get(dialer, url, "/health", Duration::from_secs(1)).await.ok()?;
        if !healthy.status().is_success() {
            return None;
        }
        let metrics = http_client::get(dialer, url, "/metrics", Duration::from_secs(1)).await.ok()?;
        let text = String::from_utf8_lossy(metrics.body()).into_owned();
        if text.lines().any(|line| line == "etcd_server_is_leader 1") {
            leader = Some(number);
        }
    }
    Some(leader)
}

async fn stop(members: &mut [Member]) {
    members.iter().filter_map(|member| member.child.as_ref()?.id()).for_each(terminate);
    let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
    for member in members {
        let Some(mut child) = member.child.take() else { continue };
        if tokio::time::timeout_at(deadline, child.wait()).await.is_err() {
            warn(&format!("member {} did not stop in time; killing it", member.name));
            let _ = child.kill().await;
        }
    }
}

/// Sends SIGTERM to a child process.
fn terminate(pid: u32) {
    let pid = Pid::from_raw(pid as i32).expect("a child has a positive process id");
    let _ = rustix::process::kill_process(pid, Signal::TERM);
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_line_that_is_cut_off_is_no_error() {
        let log = tempfile::NamedTempFile::new().unwrap();
        for (before, error) in [("", None), ("failed\n", Some("failed"))] {
            std::fs::write(&log, format!(r#"{before}{{"level":"in"#)).unwrap();
            assert_eq!(super::last_error(log.path(), 0).as_deref(), error);
        }
    }
}
