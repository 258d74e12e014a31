//! The member under test, one per calling thread. It starts with the first input and runs on its own thread. When the
//! calling thread exits, the member stops and its directory is removed.

use super::call::Client;
use super::feed;
use config::Action;
use etcd::embed::Embedded;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use tokio::runtime::{Builder, Runtime};

thread_local! {
    static MEMBER: Member = Member::start();
}

struct Member {
    /// None during shutdown.
    inputs: Option<Sender<Vec<u8>>>,
    outcomes: Receiver<Result<(), String>>,
    thread: Option<JoinHandle<()>>,
}

/// Runs one input, whose pieces are each the number of a method ([`proto::methods::METHODS`]) and a message.
/// Panics if an invariant is violated.
pub fn run_input(bytes: &[u8]) {
    MEMBER.with(|member| {
        let inputs = member.inputs.as_ref().expect("the sender exists until shutdown");
        inputs.send(bytes.to_vec()).expect("the member's thread is running");
        let outcome = member.outcomes.recv().expect("the member's thread reports an outcome");
        outcome.unwrap_or_else(|why| panic!("{why}"));
    });
}

impl Member {
    fn start() -> Member {
        let directory = Directory::new();
        let ((inputs, receiver), (sender, outcomes)) = (channel(), channel());
        let thread = std::thread::spawn(move || serve(&directory, &receiver, &sender));
        Member { inputs: Some(inputs), outcomes, thread: Some(thread) }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.inputs = None;
        if let Some(thread) = self.thread.take() {
            // Its failures have already been reported.
            let _ended = thread.join();
        }
    }
}

/// Runs inputs until the channel closes.
fn serve(directory: &Directory, inputs: &Receiver<Vec<u8>>, outcomes: &Sender<Result<(), String>>) {
    let member = start(directory);
    let runtime = Builder::new_current_thread().enable_all().build().expect("cannot build a runtime");
    let mut client = runtime.block_on(Client::connect(member.address()));
    for input in inputs {
        let outcome = try_feed(&runtime, &mut client, &input);
        if outcomes.send(member.failure().map_or(outcome, |failure| Err(failure.to_string()))).is_err() {
            return;
        }
    }
}

fn try_feed(runtime: &Runtime, client: &mut Client, input: &[u8]) -> Result<(), String> {
    let outcome = catch_unwind(AssertUnwindSafe(|| runtime.block_on(feed(client, input))));
    outcome.map_err(|panic| match panic.downcast::<String>() {
        Ok(reason) => *reason,
        Err(panic) => panic
            .downcast_ref::<&str>()
            .map_or_else(|| "panic without a message".to_owned(), |&reason| reason.to_owned()),
    })
}

/// Starts a single member.
pub(crate) fn start(directory: &Directory) -> Embedded {
    let data = directory.0.display().to_string();
    let flags = ["--name", "alone", "--data-dir", &data, "--unsafe-no-fsync", "--initial-cluster-token", &data];
    let flags: Vec<String> = flags.into_iter().chain(["--bcrypt-cost=4", "--enable-v2"]).map(str::to_owned).collect();
    let Ok(Action::Run(config, _)) = config::parse(&flags, &[]) else { panic!("the flags are valid") };
    Embedded::start(&config).expect("a member starts")
}

/// A data directory, which is removed on drop.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Directory {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        Directory(std::env::temp_dir().join(format!("quorate-fuzz-{}-{number}", std::process::id())))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // The directory is temporary, so errors are ignored.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
