//! The thread that loads the events of earlier runs, and saves new ones. It also leaves a sign of life.
//!
//! It is not in the member's group of threads, because a shutdown waits for those, and this one may hang on the disk.

use super::file::{self, Contents};
use super::{EVENTS_PER_KIND_MAX, Kind, Recorder, State, whole_milliseconds};
use disk::OsDisk;
use member::boot::dirs::EVENTS;
use member::migration::DATABASE;
use proto::quoratepb::RecordedEvent;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

/// How long the end of a member waits until its last events are written. No sync is involved.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);
/// The beginning of an outage of all members is known with this precision.
const TOUCH_INTERVAL: Duration = Duration::from_secs(1);
/// The file is rewritten when it has this many lines that the recorder has dropped.
const SURPLUS_LINES_MAX: usize = 5000;

/// Dropping it closes the recorder.
pub struct Writer {
    recorder: Arc<Recorder>,
    thread: Option<JoinHandle<()>>,
    disk: OsDisk,
}

impl Writer {
    /// Starts the thread, and renews the mirror of the disk. A copy of the mirror has the file too, and counts as out of
    /// date if its list is older than the last start.
    pub fn start(recorder: Arc<Recorder>, disk: &OsDisk) -> io::Result<Writer> {
        let path = disk.root().join(EVENTS);
        renew_mirror(disk);

        let (shared, mirrored) = (recorder.clone(), disk.clone());
        let run = move || drive(&shared, &path, &|| mirrored.repair_mirror());
        let thread = thread::Builder::new().name("events".to_owned()).spawn(run)?;
        Ok(Writer { recorder, thread: Some(thread), disk: disk.clone() })
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if self.recorder.close() {
            drop(self.thread.take().map(JoinHandle::join));
            // No copy that was made during this run has these names.
            let _ = self.disk.renew_mirror();
        }
    }
}

impl Recorder {
    /// Ends the record. Returns whether the writer has finished within [`CLOSE_TIMEOUT`].
    pub(crate) fn close(&self) -> bool {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.changed.notify_all();

        self.changed.wait_while_for(&mut state, |state| !state.is_finished, CLOSE_TIMEOUT);
        state.is_finished
    }
}

fn renew_mirror(disk: &OsDisk) {
    if let Err(error) = disk.renew_mirror() {
        tracing::warn!(
            %error,
            "cannot link the store's files into {DATABASE}, so a copy of that directory is no backup; use `etcdctl \
             snapshot save`"
        );
    }
}

/// Calls `created` whenever the file is a new one.
fn drive(recorder: &Recorder, path: &Path, created: &dyn Fn()) {
    let contents = file::read(path);
    if contents.is_damaged {
        tracing::warn!("{} is damaged; `etcdctl events` will lack some earlier events", EVENTS);
    }
    // The number of lines in the file, unless it must be replaced.
    let mut lines = (!contents.is_damaged).then_some(contents.events.len());
    add_earlier_runs(recorder, contents, file::last_seen(path));

    let mut is_failing = false;
    loop {
        let mut state = recorder.state.lock();
        recorder.changed.wait_while_for(&mut state, |it| it.unsaved == 0 && !it.is_closed, TOUCH_INTERVAL);
        if state.unsaved == 0 && !state.is_closed {
            drop(state);
            // A failure only makes an outage look longer.
            let _ = file::touch(path);
            continue;
        }

        let unsaved = std::mem::take(&mut state.unsaved);
        if unsaved == 0 {
            state.is_finished = true;
            recorder.changed.notify_all();
            return;
        }

        // Beyond that number, the recorder may have dropped some of the unsaved events.
        let kept = state.events.len();
        let appends_to = lines.filter(|lines| unsaved <= EVENTS_PER_KIND_MAX && *lines < kept + SURPLUS_LINES_MAX);
        let first = if appends_to.is_some() { kept - unsaved } else { 0 };
        let events: Vec<RecordedEvent> = state.events.range(first..).cloned().collect();
        drop(state);

        let saved = if appends_to.is_some() { file::append(path, &events) } else { file::replace(path, &events) };
        if let Some(error) = saved.as_ref().err()
            && !is_failing
        {
            tracing::warn!(%error, "cannot write {}; a restart may forget the latest events", EVENTS);
            // Otherwise a stop that cannot be written would look like a crash.
            let _ = file::mark_incomplete(path);
        }
        if saved.is_ok() && appends_to.unwrap_or(0) == 0 {
            created();
        }
        is_failing = saved.is_err();
        lines = saved.ok().map(|()| appends_to.unwrap_or(0) + events.len());
    }
}

/// Puts the events of the file before those of this run, and marks the start if the last run has no recorded end.
fn add_earlier_runs(recorder: &Recorder, contents: Contents, last_seen: Option<SystemTime>) {
    let is_start = |kind| matches!(kind, Kind::Started | Kind::StartedAfterCrash);
    let mut kinds = contents.events.iter().map(RecordedEvent::kind);
    let last = kinds.rfind(|kind| is_start(*kind) || matches!(kind, Kind::Stopped | Kind::Halted));
    let has_crashed = last.is_some_and(is_start) && !contents.is_damaged;

    let mut earlier = State::default();
    contents.events.into_iter().for_each(|event| earlier.push(event));

    let mut state = recorder.state.lock();
    let mut this_run = std::mem::replace(&mut state.events, earlier.events);
    if has_crashed {
        let seen = last_seen.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        let absence = seen.map(|seen| Duration::from_secs_f64(this_run[0].time).saturating_sub(seen));
        this_run[0].seconds = whole_milliseconds(absence.unwrap_or_default());
        this_run[0].set_kind(Kind::StartedAfterCrash);
    }
    this_run.into_iter().for_each(|event| state.push(event));
    state.is_loaded = true;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Event;
    use member::ids::{MemberId, Term};
    use std::fs;

    /// Runs a writer to its end on this thread, and returns the kinds that the recorder has then.
    fn run(path: &Path, kinds: &[Kind]) -> Vec<Kind> {
        let recorder = Recorder::new(MemberId(1), Term(2));
        kinds.iter().for_each(|kind| recorder.add(Event::new(*kind)));
        recorder.state.lock().is_closed = true;
        drive(&recorder, path, &|| {});
        recorder.since(0.0).iter().map(RecordedEvent::kind).collect()
    }

    #[test]
    fn only_an_intact_record_without_a_stop_shows_a_crash() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events");
        assert_eq!(run(&path, &[Kind::Stopped]), [Kind::Started, Kind::Stopped]);
        assert_eq!(run(&path, &[])[2], Kind::Started);
        assert_eq!(run(&path, &[Kind::Stopped])[3], Kind::StartedAfterCrash);

        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, &text[..text.len() - 3]).unwrap();
        assert_eq!(run(&path, &[])[3..], [Kind::StartedAfterCrash, Kind::Started]);
        assert!(!file::read(&path).is_damaged, "the file was replaced");
    }

    #[test]
    fn a_stop_that_cannot_be_written_is_no_crash() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events");
        run(&path, &[Kind::DiskFull]);

        // So many events are saved by replacing the file, which fails.
        fs::create_dir(path.with_extension("tmp")).unwrap();
        run(&path, &[[Kind::Paused; EVENTS_PER_KIND_MAX].as_slice(), &[Kind::Stopped]].concat());
        assert_eq!(run(&path, &[]), [Kind::Started, Kind::Started]);
    }

    #[test]
    fn the_file_is_bounded() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events");
        let batch = [Kind::Paused; EVENTS_PER_KIND_MAX - 1];
        for _ in 0..SURPLUS_LINES_MAX / batch.len() + 4 {
            run(&path, &batch);
        }
        assert!(file::read(&path).events.len() < SURPLUS_LINES_MAX);
    }
}
