//! `--archive-location`: runs `etcdctl archive run` as a child process, on one member at a time.
//!
//! That member is the first voter by name that answers and whose archiver does not fail. The leader would be a worse
//! choice, because each start of an archiver costs a snapshot. The rule needs no agreement: two archivers at once do no
//! harm. One that fails is not stopped, because it holds the changes that wait for their upload.

pub(crate) mod bootstrap;

use archive::write::Health;
use backoff::Backoff;
use cmdline::archive_flags::PARENT_PID_VARIABLE;
use config::Config;
use futures_util::future::BoxFuture;
use member::ids::MemberId;
use node::Handle;
use quorate::program::{Archiver, archiver_pair};
use rustix::process::{Pid, Signal, kill_process};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};
use syntax::url;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// An archiver prints its health every second.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long an earlier member must be away or failing, or back, before this one acts. A restart takes less.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// The pause after an exit.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(60) };
/// How long an archiver may take to store its last changes.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Begins when the member is `ready`. Returns `None` without the flag.
pub(crate) fn start(config: &Config, handle: &Handle, ready: BoxFuture<'static, ()>) -> Option<Archiver> {
    let location = config.archive_location.as_ref()?;
    api::set_archiver(handle, "");
    let (command, handle, (stop, stopped)) = (command(config, location), handle.clone(), oneshot::channel());
    let task = tokio::spawn(async move {
        let mut child = None;
        tokio::select! {
            () = supervise(command, &handle, ready, &mut child) => {}
            _ = stopped => terminate(child).await,
        }
    });
    Some(Archiver { stop, task })
}

async fn supervise(mut command: Command, handle: &Handle, ready: BoxFuture<'static, ()>, child: &mut Option<Child>) {
    ready.await;
    loop {
        until_turn(handle, Turn::Own).await;
        tokio::select! {
            () = keep_running(&mut command, handle, child) => {}
            () = until_turn(handle, Turn::Other) => {}
        }
        tracing::info!("stopping the archiver, because another member runs it");
        terminate(child.take()).await;
        api::set_archiver(handle, "");
    }
}

/// Whose turn it is to archive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    Own,
    Other,
}

async fn until_turn(handle: &Handle, wanted: Turn) {
    let mut since = Instant::now();
    loop {
        let (earlier, mut turn) = (earlier_voters(handle), Turn::Own);
        for id in earlier.iter().flatten() {
            if turn == Turn::Own && api::can_archive(handle, *id).await {
                turn = Turn::Other;
            }
        }
        match earlier {
            // The first voter of all need not wait, whether at its start or after a removal.
            Some(earlier) if earlier.is_empty() && wanted == Turn::Own => return,
            _ if earlier.as_ref().map_or(Turn::Other, |_| turn) != wanted => since = Instant::now(),
            _ if since.elapsed() >= SETTLE_TIME => return,
            _ => {}
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// The voters that have started and come before this member. `None` if it is not one of them.
fn earlier_voters(handle: &Handle) -> Option<Vec<MemberId>> {
    let view = handle.view();
    let mut voters: Vec<_> = view.roster().members().filter(|it| !it.is_learner && !it.name.is_empty()).collect();
    voters.sort_by_key(|it| (&it.name, it.id));
    let own = voters.iter().position(|it| it.id == handle.settings().member_id)?;
    Some(voters[..own].iter().map(|it| it.id).collect())
}

/// Never returns.
async fn keep_running(command: &mut Command, handle: &Handle, child: &mut Option<Child>) {
    let mut pause = Duration::ZERO;
    loop {
        let started_at = Instant::now();
        let ended = async { observe(child.insert(command.spawn()?), handle).await };
        let error = ended.await.unwrap_or_else(|error: io::Error| error.to_string());
        tracing::error!(error, "the archiver does not run; starting it again. Its last line on stderr has the cause");
        api::set_archiver(handle, &error);
        pause = if started_at.elapsed() > BACKOFF.max { BACKOFF.min } else { BACKOFF.after(pause) };
        sleep(pause).await;
    }
}

/// Publishes the health of an archiver until it exits, and returns why it has. A failure counts until one works again.
async fn observe(child: &mut Child, handle: &Handle) -> io::Result<String> {
    tracing::info!(pid = child.id(), "started the archiver");
    let (mut lines, mut cause) = (BufReader::new(child.stdout.as_mut().expect("it is piped")).lines(), String::new());
    let silent = |_| Ok(Some(format!("it has not responded for {} s", SILENCE_MAX.as_secs())));
    while let Some(line) = timeout(SILENCE_MAX, lines.next_line()).await.unwrap_or_else(silent)? {
        cause = match Health::parse(&line) {
            Health::Starting => continue,
            Health::Working => String::new(),
            Health::Blocked(cause) => cause,
        };
        api::set_archiver(handle, &cause);
    }
    let status = child.wait().await?;
    Ok(if cause.is_empty() { status.to_string() } else { format!("{cause} ({status})") })
}

async fn terminate(child: Option<Child>) {
    let Some(mut child) = child else { return };
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        let _ = kill_process(pid, Signal::TERM);
    }
    if timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
        tracing::warn!("the archiver has not stored its last changes in time");
        drop(child.kill().await);
    }
}

fn command(config: &Config, location: &str) -> Command {
    // The link still works after an upgrade has replaced the file.
    let link = Some(PathBuf::from("/proc/self/exe")).filter(|link| link.exists());
    let mut command = Command::new(link.or_else(|| std::env::current_exe().ok()).unwrap_or_else(|| "etcdctl".into()));
    command.arg0("etcdctl").args(["archive", "run"]).args(&config.archive_args).args(["--", location]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).env_remove("NOTIFY_SOCKET");
    command.env(PARENT_PID_VARIABLE, std::process::id().to_string());
    let mut variables = vec![("endpoints", url::to_strings(&config.advertise_client_urls).join(",").into())];
    if let Some(pair) = archiver_pair(config) {
        // The shell that has started the member may be set up for another user or cluster.
        let names = std::env::vars_os().map(|(name, _)| name);
        names
            .filter(|name| name.as_encoded_bytes().starts_with(b"ETCDCTL_"))
            .for_each(|name| _ = command.env_remove(name));
        let authority = config.security.clients.issuer.as_deref().map(Path::to_owned).unwrap_or_default();
        variables.extend([("cacert", authority), ("cert", pair.certificate), ("key", pair.key)]);
    }
    command.env_remove("ETCDCTL_API").env_remove("ETCDCTL_ENDPOINTS");
    // etcdctl refuses a flag together with its variable.
    let is_given =
        |flag: &str| config.archive_args.iter().any(|word| word.split('=').next() == Some(&format!("--{flag}")));
    for (flag, value) in variables.into_iter().filter(|(flag, _)| !is_given(flag)) {
        command.env(format!("ETCDCTL_{}", flag.to_ascii_uppercase()), value);
    }
    command
}

/// If this process is the archiver of a member, it exits with that member, even if that is killed.
///
/// # Errors
/// If the member has already exited.
pub fn exit_with_member() -> Result<(), String> {
    crate::exit::with_parent(PARENT_PID_VARIABLE, "the member that started this archiver")
}
