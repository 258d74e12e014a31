//! `watch`: shows changes as they happen, or runs a program for each.
//!
//! The key and range end come from the arguments or from the environment, but not from both. A program may follow `--`.
//! With `--interactive`, each input line starts a watch with its own flags, and all watches run concurrently.

use std::io::BufRead;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::process::Command;

use clap::ArgMatches;
use cmdline::cli::parse_alone;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::misread;
use cmdline::out;
use cmdline::spec::{CommandSpec, Rest, arguments, program};
use proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use quorate_client::range::{FROM_KEY, prefix_end};
use quorate_client::{Client, Watcher};
use syntax::go::quote;
use tokio::sync::{broadcast, mpsc};

use crate::global::Session;
use crate::print::{Answer, Style};
use crate::{process, words};

const INTERACTIVE: Flag = Flag::switch("interactive", "Interactive mode").short('i');
const PREFIX: Flag = Flag::switch("prefix", "Watch on a prefix if prefix is set");
const REV: Flag = Flag::int("rev", "Revision to start watching");
const PREV_KV: Flag = Flag::switch("prev-kv", "get the previous key-value pair before the event happens");
const PROGRESS_NOTIFY: Flag = Flag::switch("progress-notify", "get periodic watch progress notification from server");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    rest: Rest::Program,
    ..CommandSpec::new(
        "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
        "Watches events stream on keys or prefixes",
    )
    .flags(&[INTERACTIVE, PREFIX, REV, PREV_KV, PROGRESS_NOTIFY])
};

const BAD_NUMBER: &str = "bad number of arguments";
const NO_PROGRAM: &str = "bad number of arguments (found separator --, but no commands)";
const CONFLICT: &str = "bad number of arguments (found conflicting environment key)";

/// The capacity of the queue of input lines.
const QUEUED_LINES_MAX: usize = 16;
/// The capacity of the queue of progress requests.
const QUEUED_REQUESTS_MAX: usize = 16;

/// Runs the command until it is interrupted, or the server ends the watch.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let bounds = environment()?;
    if INTERACTIVE.is_on(matches) {
        let has_flags = [PREFIX, REV, PREV_KV, PROGRESS_NOTIFY].iter().any(|flag| flag.is_given(matches));
        if has_flags || !arguments(matches).is_empty() || !program(matches).is_empty() {
            return Err(Failure::arguments(
                "`watch --interactive` takes its arguments and watch flags on each input line",
            ));
        }
        return interactive(&Session::open(matches).await?, &bounds).await;
    }
    let bare_dashes = std::env::args_os().next_back().is_some_and(|last| last == "--");
    let job = Job::of(matches, &bounds, if bare_dashes { LastWord::Dashes } else { LastWord::Other })?;
    let session = Session::open(matches).await?;
    let create = job.create.map_err(Failure::arguments)?;
    let mut watcher = watcher(&session, create);
    while let Some(update) = next(&mut watcher).await {
        show(&session.style, update, &job.program).await?;
    }
    Err(Failure::new(Exit::Interrupted, "watch is canceled by the server"))
}

/// A response, and the cancellation reason if it ends the watch.
type Update = (WatchResponse, Option<String>);

/// The next update, or `None` after the watch has ended.
async fn next(watcher: &mut Watcher) -> Option<Update> {
    match watcher.recv().await {
        Ok(response) => response.map(explained),
        Err(error) => Some(ended(error.to_string())),
    }
}

/// The last update of a failed watch. As in etcd's client, the response is otherwise empty.
fn ended(why: String) -> Update {
    let header = Some(ResponseHeader::default());
    (WatchResponse { header, canceled: true, ..WatchResponse::default() }, Some(why))
}

fn explained(response: WatchResponse) -> Update {
    // The server's reason is already a complete error message.
    if response.canceled && response.compact_revision == 0 && !response.cancel_reason.is_empty() {
        return ended(response.cancel_reason);
    }
    let why = Watcher::cancellation(&response).filter(|_| response.canceled);
    (response, why.map(|why| why.to_string()))
}

/// The key and range end from the environment.
fn environment() -> Result<Vec<Vec<u8>>> {
    let variable = |name| {
        let value = std::env::var_os(name).unwrap_or_default();
        value.into_vec()
    };
    let key = variable("ETCDCTL_WATCH_KEY");
    let range_end = variable("ETCDCTL_WATCH_RANGE_END");
    if key.is_empty() && !range_end.is_empty() {
        let range_end = quote(&range_end);
        return Err(Failure::arguments(format!(
            "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={range_end}"
        )));
    }
    let bounds = [key, range_end].into_iter();
    Ok(bounds.filter(|end| !end.is_empty()).collect())
}

/// A parsed watch command.
#[derive(Debug)]
struct Job {
    /// The request, or its error, which is reported after the other checks.
    create: std::result::Result<WatchCreateRequest, String>,
    /// The program to run for each event, if any.
    program: Vec<Vec<u8>>,
}

/// How a command line ends. The parser drops a final `--`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LastWord {
    Dashes,
    Other,
}

impl Job {
    fn of(matches: &ArgMatches, bounds: &[Vec<u8>], last_word: LastWord) -> Result<Self> {
        let (given, program) = (arguments(matches), program(matches));
        if last_word == LastWord::Dashes && program.is_empty() {
            return Err(Failure::arguments(NO_PROGRAM));
        }
        if given.is_empty() && bounds.is_empty() && program.is_empty() {
            return Err(Failure::arguments(BAD_NUMBER));
        }
        if !given.is_empty() && !bounds.is_empty() {
            return Err(Failure::arguments(CONFLICT));
        }
        if given.len() > 2 {
            return Err(Failure::arguments(
                "`watch` has more than 2 arguments. Use one `watch` for each key, and write `--` before a program",
            ));
        }
        let bounds = if bounds.is_empty() { &given } else { bounds };
        Ok(Self { create: create(matches, bounds), program })
    }
}

fn create(matches: &ArgMatches, bounds: &[Vec<u8>]) -> std::result::Result<WatchCreateRequest, String> {
    let Some(key) = bounds.first() else {
        return Err(BAD_NUMBER.to_owned());
    };
    let mut request = WatchCreateRequest {
        key: key.clone().into(),
        start_revision: REV.number(matches),
        prev_kv: PREV_KV.is_on(matches),
        progress_notify: PROGRESS_NOTIFY.is_on(matches),
        ..WatchCreateRequest::default()
    };
    // With more than two arguments, only the key is watched.
    if let [_, range_end] = bounds {
        if PREFIX.is_on(matches) {
            return Err("`range_end` and `--prefix` are mutually exclusive".to_owned());
        }
        request.range_end = range_end.clone().into();
    }
    if PREFIX.is_on(matches) {
        request.range_end = prefix_end(&request.key);
        if request.key.is_empty() {
            request.key = FROM_KEY;
        }
    }
    Ok(request)
}

fn watcher(session: &Session, create: WatchCreateRequest) -> Watcher {
    session.reporter.check_health();
    let client: Client = session.client.clone();
    client.with_require_leader().watch(create).ending_without_leader()
}

/// Shows one response, and runs the program for each of its events.
async fn show(style: &Style, (response, why): Update, program: &[Vec<u8>]) -> Result<()> {
    if let Some(why) = why {
        out::error_line(format_args!("watch was canceled ({why})"));
    }
    let revision = response.header.as_ref().map_or(0, |header| header.revision);
    let is_progress = response.events.is_empty() && !response.canceled && revision != 0;
    if is_progress {
        out::line(&format!("progress notify: {revision}"))?;
    }
    let commands = match program {
        [] => Vec::new(),
        program => commands(program, &response, revision),
    };
    style.show(&Answer::Watch(response))?;
    for mut command in commands {
        // Use a blocking thread, so that the runtime keeps driving the connection.
        let ended = tokio::task::spawn_blocking(move || command.status()).await;
        let ended = ended.map_err(|error| Failure::new(Exit::Error, error))?;
        let why = match ended {
            Ok(status) if status.success() => continue,
            Ok(status) => process::ended(status),
            Err(error) => process::not_started(&program[0], &error),
        };
        let words: Vec<String> = program.iter().map(|word| quote(word)).collect();
        out::error_line(format_args!("command [{}] error ({why})", words.join(" ")));
        return Err(Failure::silent(Exit::Error));
    }
    Ok(())
}

/// One command per event, with the event in its environment.
fn commands(program: &[Vec<u8>], response: &WatchResponse, revision: i64) -> Vec<Command> {
    let word = |word: &Vec<u8>| std::ffi::OsStr::from_bytes(word).to_owned();
    let command = |event: &proto::mvccpb::Event| {
        let pair = event.kv.clone().unwrap_or_default();
        let kind = event.r#type().as_str_name();
        let mut command = Command::new(word(&program[0]));
        command
            .args(program[1..].iter().map(word))
            .stdin(std::process::Stdio::null())
            .env("ETCD_WATCH_REVISION", revision.to_string())
            .env("ETCD_WATCH_EVENT_TYPE", quote(kind.as_bytes()))
            .env("ETCD_WATCH_KEY", quote(&pair.key))
            .env("ETCD_WATCH_VALUE", quote(&pair.value));
        command
    };
    response.events.iter().map(command).collect()
}

/// Executes lines from standard input until EOF.
async fn interactive(session: &Session, bounds: &[Vec<u8>]) -> Result<()> {
    let (sender, mut lines) = mpsc::channel(QUEUED_LINES_MAX);
    std::thread::spawn(move || read_lines(&sender));
    let (ask_progress, _) = broadcast::channel(QUEUED_REQUESTS_MAX);
    let (failed, mut failures) = mpsc::channel(1);
    loop {
        let line: Vec<u8> = tokio::select! {
            line = lines.recv() => match line {
                Some(line) => line?,
                None => {
                    out::warning("the end of the input ends all watches. Keep it open, or omit --interactive");
                    return Err(invalid_input("EOF"));
                }
            },
            Some(failure) = failures.recv() => return Err(failure),
        };
        let shown = String::from_utf8_lossy(&line).into_owned();
        let Some((words, quoting)) = words::split(&line) else {
            return Err(Failure::new(Exit::InvalidInput, "invalid syntax"));
        };
        quoting.into_iter().for_each(out::warning);
        match words.first().map(Vec::as_slice) {
            None => out::error_line(format_args!("Invalid command: {shown} (watch and progress supported)")),
            Some(b"progress") => drop(ask_progress.send(())),
            Some(b"watch") if words.len() < 2 && bounds.is_empty() => {
                out::error_line(format_args!("Invalid command {shown} (command type or key is not provided)"));
            }
            Some(b"watch") => {
                let job = parse_line(&words[1..], bounds)?;
                match job.create {
                    Err(error) => out::error_line(format_args!("Invalid command {shown} ({error})")),
                    Ok(create) => {
                        let watcher = watcher(session, create);
                        let (style, requests) = (session.style, ask_progress.subscribe());
                        let failed = failed.clone();
                        tokio::spawn(async move {
                            let followed = follow(watcher, &style, &job.program, requests).await;
                            if let Err(failure) = followed {
                                drop(failed.send(failure).await);
                            }
                        });
                    }
                }
            }
            Some(_) => out::error_line(format_args!("Invalid command {shown} (only support watch)")),
        }
    }
}

fn parse_line(words: &[Vec<u8>], bounds: &[Vec<u8>]) -> Result<Job> {
    let bare_dashes = words.last().is_some_and(|last| last == b"--");
    if bare_dashes {
        return Err(Failure::arguments(NO_PROGRAM));
    }
    let matches = parse_alone(&COMMAND, words).map_err(Failure::arguments)?;
    misread::command(&[], &[&COMMAND], words, &matches)?.iter().for_each(|text| out::warning(text));
    Job::of(&matches, bounds, LastWord::Other)
}

/// Sends each line without its newline, and finally a read error, if any. An unterminated line counts as EOF.
fn read_lines(sender: &mpsc::Sender<Result<Vec<u8>>>) {
    let mut input = std::io::stdin().lock();
    loop {
        let mut line = Vec::new();
        let read = match input.read_until(b'\n', &mut line) {
            Ok(_) if line.pop() == Some(b'\n') => {
                misread::encoding(&line).into_iter().for_each(out::warning);
                Ok(syntax::text::without_mark(&line).to_vec())
            }
            Ok(_) => return,
            Err(error) => Err(invalid_input(error)),
        };
        let last = read.is_err();
        if sender.blocking_send(read).is_err() || last {
            return;
        }
    }
}

fn invalid_input(why: impl std::fmt::Display) -> Failure {
    let text = format!("error reading watch request line: {why}");
    Failure::new(Exit::InvalidInput, text)
}

/// Prints the responses of one interactive watch until it ends.
async fn follow(
    mut watcher: Watcher,
    style: &Style,
    program: &[Vec<u8>],
    mut requests: broadcast::Receiver<()>,
) -> Result<()> {
    loop {
        tokio::select! {
            update = next(&mut watcher) => match update {
                Some(update) => show(style, update, program).await?,
                None => return Ok(()),
            },
            // Progress requests are all alike, so a lagged receiver sends just one for those it missed.
            request = requests.recv() => match request {
                Err(broadcast::error::RecvError::Closed) => return Ok(()),
                _ => watcher.request_progress().await,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(line: &[&str], bounds: &[&str], last_word: LastWord) -> Result<Job> {
        let words: Vec<Vec<u8>> = line.iter().map(|word| (*word).into()).collect();
        let bounds: Vec<Vec<u8>> = bounds.iter().map(|end| (*end).into()).collect();
        Job::of(&parse_alone(&COMMAND, &words).unwrap(), &bounds, last_word)
    }

    #[test]
    fn bounds_come_from_arguments_or_environment() {
        let bounds = |line: &[&str], bounds: &[&str]| {
            let create = job(line, bounds, LastWord::Other).unwrap().create.unwrap();
            (create.key.to_vec(), create.range_end.to_vec())
        };
        assert_eq!(bounds(&["a", "c"], &[]), (b"a".to_vec(), b"c".to_vec()));
        assert_eq!(bounds(&["--rev", "1"], &["a", "c"]), (b"a".to_vec(), b"c".to_vec()));
        assert_eq!(bounds(&["a", "--prefix"], &[]), (b"a".to_vec(), b"b".to_vec()));
        assert_eq!(bounds(&["", "--prefix"], &[]), (vec![0], vec![0]));
        let conflict = job(&["b"], &["a"], LastWord::Other).unwrap_err();
        assert_eq!(conflict, Failure::arguments(CONFLICT));
        let conflict = job(&["b", "--", "echo"], &["a"], LastWord::Other).unwrap_err();
        assert_eq!(conflict, Failure::arguments(CONFLICT));
    }

    #[test]
    fn invalid_arguments() {
        let failure = job(&[], &[], LastWord::Other).unwrap_err();
        assert_eq!(failure, Failure::arguments(BAD_NUMBER));
        let failure = job(&["a", "--"], &[], LastWord::Dashes).unwrap_err();
        assert_eq!(failure, Failure::arguments(NO_PROGRAM));
        let error = job(&["a", "b", "--prefix"], &[], LastWord::Other).unwrap().create;
        assert_eq!(error.unwrap_err(), "`range_end` and `--prefix` are mutually exclusive");
    }

    #[test]
    fn the_end_of_a_watch_is_explained() {
        let events = WatchResponse::default();
        assert_eq!(explained(events.clone()), (events, None));
        let compacted = WatchResponse { canceled: true, compact_revision: 5, ..WatchResponse::default() };
        let why = quorate_client::COMPACTED.to_owned();
        assert_eq!(explained(compacted.clone()), (compacted, Some(why)));
        let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied".to_owned();
        let refused = WatchResponse { created: true, canceled: true, cancel_reason: reason.clone(), ..events_at(7) };
        assert_eq!(explained(refused), ended(reason));
    }

    fn events_at(revision: i64) -> WatchResponse {
        let header = ResponseHeader { revision, ..ResponseHeader::default() };
        WatchResponse { header: Some(header), ..WatchResponse::default() }
    }

    #[test]
    fn a_program_may_follow() {
        let job = job(&["a", "--prev-kv", "--", "sh", "-c", "x"], &[], LastWord::Other).unwrap();
        assert_eq!(job.program, [b"sh".to_vec(), b"-c".to_vec(), b"x".to_vec()]);
        assert!(job.create.unwrap().prev_kv);
        let interactive = parse_line(&["--".into()], &[]).unwrap_err();
        assert_eq!(interactive, Failure::arguments(NO_PROGRAM));
    }
}
