//! `--archive-location`: runs `etcdctl archive run` as a child process, on one member at a time.
//!
//! That member is the first connected voter by name. The leader would be a worse choice, because each start of an
//! archiver costs a snapshot. The rule needs no agreement: two archivers at once do no harm.

use backoff::Backoff;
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
use tokio::process::{Child, Command};
use tokio::sync::oneshot;

/// Passes the member's pid to its archiver.
const PARENT_PID_VARIABLE: &str = "QUORATE_ARCHIVER_PARENT_PID";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long an earlier member must be away, or back, before this one acts. A restart takes less.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// The pause after an exit.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(60) };
/// How long an archiver may take to store its last changes.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Begins when the member is `ready`. Returns `None` without the flag.
pub(crate) fn start(config: &Config, handle: &Handle, ready: BoxFuture<'static, ()>) -> Option<Archiver> {
    let location = config.archive_location.as_ref()?;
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
    let (mut is_active, mut agreed_at) = (false, Instant::now());
    let (mut started_at, mut next_start, mut pause) = (Instant::now(), Instant::now(), Duration::ZERO);
    loop {
        // The first voter of all need not wait, whether at its start or after a removal.
        is_active |= is_first(handle, |_| true);
        if is_active == is_first(handle, |id| handle.peers().active_since(id).is_some()) {
            agreed_at = Instant::now();
        } else if agreed_at.elapsed() >= SETTLE_TIME {
            (is_active, agreed_at) = (!is_active, Instant::now());
        }
        let ended = match child {
            Some(_) if !is_active => {
                tracing::info!("stopping the archiver, because another member runs it");
                terminate(child.take()).await;
                None
            }
            Some(running) => running.try_wait().transpose().map(|status| status.map(|status| status.to_string())),
            None if is_active && Instant::now() >= next_start => {
                started_at = Instant::now();
                let started = command.spawn().inspect(|child| tracing::info!(pid = child.id(), "started the archiver"));
                started.map(|started| *child = Some(started)).err().map(Err)
            }
            None => None,
        };
        if let Some(ended) = ended {
            let error = ended.unwrap_or_else(|error: io::Error| error.to_string());
            tracing::error!(
                error,
                "the archiver does not run; starting it again. Its last line on stderr has the cause"
            );
            let has_worked = started_at.elapsed() > BACKOFF.max;
            pause = if has_worked { BACKOFF.min } else { BACKOFF.after(pause) };
            (*child, next_start) = (None, Instant::now() + pause);
        }
        match child {
            Some(running) => drop(tokio::time::timeout(CHECK_INTERVAL, running.wait()).await),
            None => tokio::time::sleep(CHECK_INTERVAL).await,
        }
    }
}

/// Whether this member comes first among the voters that have started and are present.
fn is_first(handle: &Handle, is_present: impl Fn(MemberId) -> bool) -> bool {
    let (view, me) = (handle.view(), handle.settings().member_id);
    let voters = view.roster().members().filter(|it| !it.is_learner && !it.name.is_empty());
    let first = voters.filter(|it| it.id == me || is_present(it.id)).min_by_key(|it| (&it.name, it.id));
    first.is_some_and(|first| first.id == me)
}

async fn terminate(child: Option<Child>) {
    let Some(mut child) = child else { return };
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        let _ = kill_process(pid, Signal::TERM);
    }
    if tokio::time::timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
        tracing::warn!("the archiver has not stored its last changes in time");
        drop(child.kill().await);
    }
}

fn command(config: &Config, location: &str) -> Command {
    // The link still works after an upgrade has replaced the file.
    let link = Some(PathBuf::from("/proc/self/exe")).filter(|link| link.exists());
    let mut command = Command::new(link.or_else(|| std::env::current_exe().ok()).unwrap_or_else(|| "etcdctl".into()));
    command.arg0("etcdctl").args(["archive", "run"]).args(&config.archive_args).args(["--", location]);
    command.stdin(Stdio::null()).kill_on_drop(true).env_remove("NOTIFY_SOCKET");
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
