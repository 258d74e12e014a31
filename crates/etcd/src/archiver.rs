//! `--archive-location`: runs `etcdctl archive run` as a child process, on one member at a time.
//!
//! That member is the first voter by name that answers and whose archiver does not fail. The leader would be a worse
//! choice, because each start of an archiver costs a snapshot. The rule needs no agreement: two archivers at once do no
//! harm. One that fails is not stopped, because it holds the changes that wait for their upload.

mod arguments;
pub(crate) mod bootstrap;
mod device;
mod launcher;
pub(crate) mod restore;

use self::arguments::is_given;
use self::launcher::{Launcher, Process};
use archive::write::Health;
use config::Config;
use etcdutl::archive_flags::PARENT_PID_VARIABLE;
use futures_util::future::BoxFuture;
use member::ids::MemberId;
use net::Edge;
use node::Handle;
use quorate::program::Archiver;
use rustix::process::{Pid, Signal, kill_process};
use socket::backoff::Backoff;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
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

fn encrypts(config: &Config) -> bool {
    is_given(config, "recipient")
        || is_given(config, "recipients-file")
        || !arguments::kept_recipients(config).is_empty()
}

/// Begins when the member is `ready`. Returns `None` without the flag.
pub(crate) fn start(
    config: &Config,
    handle: &Handle,
    edge: &Arc<Edge>,
    ready: BoxFuture<'static, ()>,
) -> Option<Archiver> {
    let location = config.archive_location.as_ref()?;
    api::set_archiver(handle, "");
    api::set_archive_unencrypted(handle, !encrypts(config));
    if !location.contains("://") {
        tokio::spawn(device::watch(location.into(), config.data_dir.clone(), handle.clone()));
    }
    let launcher = Launcher::new(config, location, edge);
    let (handle, (stop, stopped)) = (handle.clone(), oneshot::channel());
    let task = tokio::spawn(async move {
        let mut child = None;
        tokio::select! {
            () = supervise(launcher, &handle, ready, &mut child) => {}
            _ = stopped => terminate(child).await,
        }
    });
    Some(Archiver { stop, task })
}

async fn supervise(
    mut launcher: Launcher,
    handle: &Handle,
    ready: BoxFuture<'static, ()>,
    child: &mut Option<Process>,
) {
    ready.await;
    loop {
        until_turn(handle, Turn::Own).await;
        tokio::select! {
            () = keep_running(&mut launcher, handle, child) => {}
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
async fn keep_running(launcher: &mut Launcher, handle: &Handle, child: &mut Option<Process>) {
    let mut pause = Duration::ZERO;
    loop {
        let started_at = Instant::now();
        let ended = async { observe(&mut child.insert(launcher.spawn(handle)?).child, handle).await };
        let error = ended.await.unwrap_or_else(|error: io::Error| error.to_string());
        // Another process can get its pid from now on.
        *child = None;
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

async fn terminate(mut process: Option<Process>) {
    let Some(Process { child, .. }) = &mut process else { return };
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        let _ = kill_process(pid, Signal::TERM);
    }
    if timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
        tracing::warn!("the archiver has not stored its last changes in time");
        drop(child.kill().await);
    }
}

/// If this process is the archiver of a member, it exits with that member, even if that is killed.
///
/// # Errors
/// If the member has already exited.
pub fn exit_with_member() -> Result<(), String> {
    crate::exit::with_parent(PARENT_PID_VARIABLE, "the member that started this archiver")
}
