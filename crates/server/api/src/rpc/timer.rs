//! Times every unary call, for the log and for the samples of the activity. For a fast one that costs two reads of the
//! clock, a copy of its first bytes and a random number.

use crate::client::Client;
use crate::inspection::samples::{self, Sample, Samples};
use grpc::{Answer, Code, Status};
use node::Handle;
use proto::methods::{METHODS, path};
use std::time::{Duration, Instant};
use telemetry::logging::level;
use telemetry::slow::{self, Call, Keys, Outcome};

/// The length of the request prefix that is kept for logging until the call ends.
const HEAD_BYTES: usize = 256;

/// The timer of one call. It is dropped without a response if the client disconnects or the deadline passes.
pub(super) struct Timer<'a> {
    handle: &'a Handle,
    client: &'a Client,
    started: Instant,
    /// The beginning of the request.
    head: Box<[u8]>,
    /// The integer types are narrow, because every call carries this struct.
    size_bytes: u32,
    /// The method's index in [`METHODS`].
    index: u16,
    is_answered: bool,
}

impl Timer<'_> {
    pub fn begin<'a>(handle: &'a Handle, client: &'a Client, index: usize, message: &[u8]) -> Timer<'a> {
        let head = message[..message.len().min(HEAD_BYTES)].into();
        let size_bytes = u32::try_from(message.len()).unwrap_or(u32::MAX);
        let index = u16::try_from(index).expect("there are few methods");
        Timer { handle, client, started: Instant::now(), head, size_bytes, index, is_answered: false }
    }

    /// Ends the call, and logs it if it was slow.
    pub fn end(mut self, answer: &Result<Answer, Status>) {
        self.is_answered = true;
        self.check_duration(Some(answer));
    }

    fn check_duration(&self, answer: Option<&Result<Answer, Status>>) {
        let now = Instant::now();
        let took = now - self.started;
        let settings = self.handle.settings();
        let threshold = settings.warning_unary_request_duration.min(settings.warning_apply_duration);
        if took > threshold || level::is_debug() {
            self.report(took, answer);
        }
        let drawn = samples::draw(now, took > threshold);
        if drawn.is_slow || drawn.weight.is_some() {
            self.sample(took, answer, drawn);
        }
    }

    #[cold]
    fn sample(&self, took: Duration, answer: Option<&Result<Answer, Status>>, drawn: samples::Drawn) {
        let method = &METHODS[usize::from(self.index)];
        // These wait for other clients or members by design.
        if matches!(method.path, path::LOCK | path::ELECTION_CAMPAIGN | path::SURVEY | path::ACTIVITY) {
            return;
        }
        let target = slow::target(method.path, &self.head, self.size_bytes as usize);
        let (code, response_bytes) = match answer {
            Some(Ok(answer)) => (Code::Ok, answer.size_bytes()),
            Some(Err(status)) => (status.code(), 0),
            None => (Code::Canceled, 0),
        };
        let sample = Sample {
            ended: self.started + took,
            took,
            method,
            key: target.map(|target| target.key.into()).unwrap_or_default(),
            range_end: target.filter(|target| target.is_whole).map(|target| target.range_end.into()),
            bytes: self.size_bytes as usize + response_bytes,
            client: self.client.last_flow().to_string(),
            outcome: code.name(),
        };
        self.handle.extension::<Samples>().record(sample, drawn);
    }

    #[cold]
    fn report(&self, took: Duration, answer: Option<&Result<Answer, Status>>) {
        let &Timer { handle, started, .. } = self;
        let outcome = match answer {
            Some(Ok(Answer::Whole(message))) => Outcome::Response(message, message.len()),
            Some(Ok(long)) => Outcome::Response(&[], long.size_bytes()),
            Some(Err(status)) => Outcome::Error(status.code().name(), status.message()),
            None => Outcome::Canceled,
        };
        let (method, settings) = (METHODS[usize::from(self.index)].path, handle.settings());
        Call { method, started, took, head: &self.head, size_bytes: self.size_bytes as usize, outcome }.report(
            settings.warning_unary_request_duration,
            settings.warning_apply_duration,
            Keys::hidden_if(handle.is_auth_enabled()),
            || known_causes(handle, started),
        );
    }
}

/// The known causes of delays since `started`.
fn known_causes(handle: &Handle, started: Instant) -> Vec<String> {
    let conditions = [
        (!handle.has_leader()).then_some("there is no leader"),
        handle.elected_since(started).then_some("a leader was elected"),
        handle.is_full().then_some("the disk is full"),
    ];
    conditions.into_iter().flatten().map(str::to_owned).collect()
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            self.check_duration(None);
        }
    }
}
