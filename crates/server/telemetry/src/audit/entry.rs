//! The line of one call, while the call and its proposal are in progress.

use super::details::{Details, bytes, number};
use super::queue::Log;
use parking_lot::{Mutex, MutexGuard};
use std::cell::RefCell;
use std::fmt::Write;
use std::net::IpAddr;
use std::sync::Arc;

tokio::task_local! {
    static CURRENT: Option<Entry>;
}

thread_local! {
    /// The line is formatted here, outside the lock of the queue.
    static LINE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// A longer buffer is freed after its line.
const LINE_BYTES_KEPT: usize = 16 << 10;
/// The `via` of an action without a client.
const MEMBER: &str = "member";

/// The entry of the call that is being served.
pub fn current() -> Option<Entry> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

/// Runs work of the member itself within a call.
pub fn unrecorded<F: Future>(work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(None, work)
}

/// The name of a call.
#[derive(Clone, Copy, Debug)]
pub enum Name {
    /// A gRPC service and its method.
    Rpc(&'static str, &'static str),
    /// An HTTP method and the start of its path.
    Http(&'static str, &'static str),
    /// A step before any call, or an action of the member itself.
    Step(&'static str),
}

/// How a call was answered.
#[derive(Debug)]
pub enum Verdict {
    /// With success.
    Ok,
    /// With this error. It has had no effect.
    Refused(String),
    /// With this error. It may still take effect.
    Unknown(String),
}

/// The outcome of an entry that was applied without a refusal.
#[derive(Clone, Copy, Debug, Default)]
pub struct Applied {
    /// The revision afterwards.
    pub revision: Option<i64>,
    /// Whether the comparisons of a txn were true.
    pub succeeded: Option<bool>,
}

/// A call. Its line is written when the last clone is dropped, if it is [recorded](Entry::record) or refused.
#[derive(Clone, Debug)]
pub struct Entry(Arc<Call>);

#[derive(Debug)]
struct Call {
    log: Log,
    address: Option<IpAddr>,
    via: &'static str,
    name: Name,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    certificate: String,
    serial: Option<Arc<str>>,
    /// `None` if the certificate names the user.
    user: Option<String>,
    is_recorded: bool,
    details: Details,
    verdict: Option<Verdict>,
    outcome: Option<Result<Applied, &'static str>>,
}

impl Log {
    /// Begins the entry of a call that arrives through the front end `via`.
    pub fn entry(&self, address: Option<IpAddr>, via: &'static str, name: Name) -> Entry {
        Entry(Arc::new(Call { log: self.clone(), address, via, name, state: Mutex::default() }))
    }

    /// Records what the member has done by itself.
    pub fn own_action(&self, call: &'static str, fields: &[(&'static str, &str)]) {
        let entry = self.entry(None, MEMBER, Name::Step(call));
        entry.record(|details| fields.iter().for_each(|&(name, text)| details.text(name, text)));
        entry.end(Verdict::Ok);
    }
}

impl Entry {
    /// Sets the client's certificate. Its common name is the user until another is [identified](Entry::identify).
    pub fn with_certificate(self, common_name: Option<&str>, serial: Option<&Arc<str>>) -> Entry {
        let mut state = self.state();
        common_name.unwrap_or_default().clone_into(&mut state.certificate);
        state.serial = serial.cloned();
        drop(state);
        self
    }

    /// Sets the user. An empty name stands for nobody.
    pub fn identify(&self, user: &str) {
        let mut state = self.state();
        state.user = (state.certificate != user).then(|| user.to_owned());
    }

    /// Whether a user is known.
    pub fn has_user(&self) -> bool {
        !self.state().user().is_empty()
    }

    /// A separate entry of the same caller, for one step of a call or one request of a stream.
    pub fn step(&self) -> Entry {
        let (Call { log, address, via, name, .. }, own) = (&*self.0, self.state());
        let step = log.entry(*address, via, *name);
        *step.state() = State {
            certificate: own.certificate.clone(),
            serial: own.serial.clone(),
            user: own.user.clone(),
            ..State::default()
        };
        step
    }

    /// Requests a line whatever the result.
    pub fn record(&self, describe: impl FnOnce(&mut Details)) {
        let mut state = self.state();
        state.is_recorded = true;
        describe(&mut state.details);
    }

    /// Whether [`Entry::record`] was called.
    pub fn is_recorded(&self) -> bool {
        self.state().is_recorded
    }

    /// Adds to the line, without requesting one.
    pub fn describe(&self, describe: impl FnOnce(&mut Details)) {
        describe(&mut self.state().details);
    }

    /// Makes this the [`current`] entry of `work`.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Some(self.clone()), work)
    }

    /// Sets the outcome of the call's latest proposal. It is `None` while that is in flight.
    pub fn set_outcome(&self, outcome: Option<Result<Applied, &'static str>>) {
        self.state().outcome = outcome;
    }

    /// Records the response. Without this, the call counts as cancelled.
    pub fn end(self, verdict: Verdict) {
        self.state().verdict = Some(verdict);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

impl State {
    fn user(&self) -> &str {
        self.user.as_ref().unwrap_or(&self.certificate)
    }
}

impl Call {
    /// All fields after the time, each after a comma.
    fn write(&self, state: &State, out: &mut String) {
        let is_answered = matches!(state.verdict, Some(Verdict::Ok | Verdict::Refused(_)));
        let (result, error) = match (&state.verdict, state.outcome) {
            (Some(Verdict::Refused(error)), _) => ("refused", error.as_str()),
            (Some(Verdict::Ok), _) | (_, Some(Ok(_))) => ("ok", ""),
            (_, Some(Err(error))) => ("refused", error),
            (Some(Verdict::Unknown(error)), None) => ("unknown", error.as_str()),
            (None, None) => ("unknown", "the call was cancelled"),
        };
        bytes(out, "user", state.user().as_bytes());
        if state.user.is_some() && !state.certificate.is_empty() {
            bytes(out, "certificate", state.certificate.as_bytes());
        }
        if let Some(serial) = &state.serial {
            bytes(out, "certificate_serial", serial.as_bytes());
        }
        out.push_str(r#","address":""#);
        match self.address {
            Some(address) => write!(out, "{address}").expect("a string accepts any text"),
            None if self.via == MEMBER => {}
            None => out.push_str("unix"),
        }
        out.extend([r#"","via":""#, self.via, r#"","call":""#]);
        match self.name {
            Name::Rpc(service, method) => out.extend([service, ".", method, "\""]),
            Name::Http(method, path) => out.extend([method, " ", path, "\""]),
            Name::Step(step) => out.extend([step, "\""]),
        }
        state.details.write(out);
        out.extend([r#","result":""#, result, "\""]);
        if !error.is_empty() {
            bytes(out, "error", error.as_bytes());
        }
        if let Some(Ok(Applied { revision, succeeded })) = state.outcome
            && result == "ok"
        {
            revision.into_iter().for_each(|revision| number(out, "revision", revision));
            succeeded.into_iter().for_each(|succeeded| number(out, "succeeded", succeeded));
        }
        if !is_answered && result == "ok" {
            out.push_str(r#","unanswered":true"#);
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let state = self.state.lock();
        if !state.is_recorded && !matches!(state.verdict, Some(Verdict::Refused(_))) {
            return;
        }
        // The buffer is gone while a thread exits.
        let mut line = LINE.try_with(RefCell::take).unwrap_or_default();
        line.clear();
        self.write(&state, &mut line);
        self.log.push(&line);
        if line.capacity() <= LINE_BYTES_KEPT {
            let _ = LINE.try_with(|kept| kept.replace(line));
        }
    }
}
