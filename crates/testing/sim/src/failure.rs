//! Catches the panic of a run and determines its cause from its location, never from its message.
//!
//! A panic is a verdict only if it comes from an assertion in a checker or in the product. The location alone does not
//! distinguish an assertion from an `unwrap`, an index or an overflow, so the source code at that location is read.

use std::cell::Cell;
use std::fmt;
use std::panic::{self, Location, PanicHookInfo, UnwindSafe};
use std::path::Path;
use std::sync::Once;

/// The cause of an assertion by its path below `crates`. The first match applies.
const SOURCES: [(&str, Cause); 8] = [
    ("testing/sim/src/check", Cause::Checker),
    ("testing/sim/src/check.rs", Cause::Checker),
    ("testing/sim/src/world/watch_client.rs", Cause::Checker),
    ("core/disk/src/sim", Cause::Unrelated),
    ("core/disk/src", Cause::Invariant),
    ("core/member/src", Cause::Invariant),
    ("core/raft/src", Cause::Invariant),
    ("core/store/src", Cause::Invariant),
];

/// The macros that count as assertions.
const ASSERTIONS: [&str; 5] = ["assert", "assert_eq", "assert_ne", "panic", "unreachable"];

/// Why a run has panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A checker has found a violated guarantee. This includes a member that exits with a fault on a healthy disk.
    Checker,
    /// An assertion of the product has failed.
    Invariant,
    /// Anything else, such as an `unwrap` or a scenario whose intended situation did not occur.
    Unrelated,
}

/// The panic of a run.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Its cause.
    pub cause: Cause,
    /// Its file, line and column.
    pub location: String,
    /// Its message.
    pub message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{:?} at {}: {}", self.cause, self.location, self.message)
    }
}

thread_local! {
    /// Whether this thread is inside [`catch`].
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The last panic inside [`catch`].
    static CAUGHT: Cell<Option<Failure>> = const { Cell::new(None) };
}

/// Calls `run`, and returns its panic without printing it. All other panics of the process are printed as before.
pub fn catch<T>(run: impl FnOnce() -> T + UnwindSafe) -> Result<T, Failure> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| match IS_CATCHING.get() {
            true => CAUGHT.set(Some(failure_of(info))),
            false => print(info),
        }));
    });
    let was_catching = IS_CATCHING.replace(true);
    let outcome = panic::catch_unwind(run);
    IS_CATCHING.set(was_catching);
    outcome.map_err(|_| CAUGHT.take().expect("the panic hook has not been replaced"))
}

fn failure_of(info: &PanicHookInfo) -> Failure {
    Failure {
        cause: info.location().and_then(cause_at).unwrap_or(Cause::Unrelated),
        location: info.location().map(Location::to_string).unwrap_or_default(),
        message: info.payload_as_str().unwrap_or_default().to_owned(),
    }
}

/// Returns `None` unless there is an assertion at `location` in one of [`SOURCES`].
fn cause_at(location: &Location) -> Option<Cause> {
    let file = Path::new(location.file()).strip_prefix("crates").ok()?;
    let (_, cause) = SOURCES.into_iter().find(|(source, _)| file.starts_with(source))?;
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)).ok()?;
    let line = text.lines().nth(location.line().checked_sub(1)? as usize)?;
    let code: String = line.chars().skip(location.column().checked_sub(1)? as usize).collect();
    ASSERTIONS.contains(&code.split_once('!')?.0).then_some(cause)
}
