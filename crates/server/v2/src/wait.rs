//! `wait=true`: the next changes of a node, or of all nodes below it.
//!
//! Changes are read from history. A watch only tells which later revisions to read, because the action of a removal and
//! the removal of an ancestor are not among the events of the watched keys.

use crate::access::{Credentials, Identified, Kind, Mode};
use crate::change::Change;
use crate::error::{Code, Error};
use crate::{counts, response, serving, tree};
use futures_util::stream;
use http::Response;
use net::page::Body;
use node::shares::Length;
use node::{Handle, View, WatchStream};
use proto::etcdserverpb::WatchCreateRequest;
use std::io;
use std::ops::RangeInclusive;
use store::auth::Caller;
use store::keys::KeyRange;
use store::{Event, EventKind, Fault, Revision};
use v2keys::{Action, Path};

/// After this many revisions without a result, a search continues at the next change of a covered key.
const UNSKIPPED_REVISIONS_MAX: i64 = 16;
/// That change is not looked up if there are more changes than this.
const LOOKED_UP_CHANGES_MAX: usize = 256;
/// The rest of a revision with more events than this is not read.
const SKIPPED_EVENTS_MAX: u32 = 32;
/// One search covers at most this many revisions.
const SEARCH_REVISIONS_MAX: i64 = 10_000;
/// A request with a compacted index is refused once this much of the compacted revisions has been read.
const COMPACTED_BYTES_MAX: usize = 4 << 20;

/// The changes that a client waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    pub path: Path,
    pub is_recursive: bool,
}

/// The time of a change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum When {
    BeforeRequest,
    AfterRequest,
}

impl Filter {
    pub fn is_allowed(&self, who: &Identified) -> bool {
        match self.is_recursive {
            true => who.may_access(Mode::Read, &self.path, Kind::Directory),
            false => who.may_look_up(Mode::Read, &self.path),
        }
    }

    /// Whether the change of the node at `path` may be reported. As in etcd, a hidden node is reported only if it
    /// changed before the request.
    fn covers(&self, path: &Path, when: When) -> bool {
        let is_visible = |rest: &[u8]| when == When::BeforeRequest || !rest.windows(2).any(|pair| pair == b"/_");
        *path == self.path
            || self.path.below(path).is_some()
            || (self.is_recursive && path.below(&self.path).is_some_and(is_visible))
    }

    /// Decides about a change that the filter covers. An ancestor matters only if it is removed as a directory. As in
    /// etcd, the watched node must have existed then, unless that happened before the request.
    fn reports(&self, who: &Identified, change: &Change, when: When) -> Result<bool, Fault> {
        if self.path.below(&change.node.path).is_some() {
            let exists_at = |revision| tree::node_at(&who.view, &self.path, revision).map(|node| node.is_some());
            // A client of version 3 can delete a directory without its content.
            let is_gone = change.is_removal() && change.node.is_dir() && !exists_at(change.revision)?;
            return Ok(is_gone && (when == When::BeforeRequest || exists_at(change.revision - 1)?));
        }
        let may_read = |node: &tree::Node| who.may_access(Mode::Read, &node.path, Kind::directory_if(node.is_dir()));
        Ok(change.action != Action::Refresh && may_read(&change.node) && change.previous.iter().all(may_read))
    }

    /// Whether the compacted revisions from `from` on are known to have no change to report.
    fn has_lost_nothing(&self, view: &View, from: i64) -> Result<bool, Fault> {
        Ok(match tree::node_at(view, &self.path, view.compacted())? {
            // The client has seen the version that the compaction kept. With a later index, it may have seen one that a
            // restore has dropped.
            Some(node) if node.written + 1 == from && !(self.is_recursive && node.is_dir()) => true,
            Some(node) if node.written >= from && node.record.action != Action::Refresh => false,
            // Revision 1 has no events.
            _ => view.compacted() - from < SEARCH_REVISIONS_MAX && self.is_log_unrelated(view, from.max(2))?,
        })
    }

    /// Whether the revision log still has each compacted revision from `from` on, and none has a change to report.
    /// Sweeps and restores leave gaps.
    fn is_log_unrelated(&self, view: &View, from: i64) -> Result<bool, Fault> {
        // The position of the next event that names the node of its revision, or precedes that of a removal.
        let mut expected = Revision { main: from, sub: 0 };
        let mut bytes = 0;
        for found in view.events_from(expected) {
            let (main, event) = found?;
            if main > view.compacted() {
                break;
            }
            let position = Revision { main, sub: event.sub };
            // A restore raises the revision with an event that has no key.
            let is_gap = position > expected || event.key.is_empty();
            let is_related = (position == expected || event.key == self.path.key()) && self.may_report(&event);
            bytes += event.kv.len();
            if is_gap || is_related || bytes > COMPACTED_BYTES_MAX {
                return Ok(false);
            }
            let is_marker = event.sub == 0 && event.key == v2keys::REMOVAL;
            expected = if is_marker { Revision { main, sub: 1 } } else { Revision { main: main + 1, sub: 0 } };
        }
        Ok(expected.main > view.compacted())
    }

    /// Like [`Filter::reports`], for a past event whose previous node is unknown.
    fn may_report(&self, event: &Event) -> bool {
        let Some(path) = Path::of_key(&event.key).filter(|path| self.covers(path, When::BeforeRequest)) else {
            return false;
        };
        let is_ancestor = self.path.below(&path).is_some();
        event.kind == EventKind::Delete
            || (!is_ancestor && tree::Node::decode(path, &event.kv).record.action != Action::Refresh)
    }

    /// A revision from `from` on, before which no covered key changes. It reads only the records of covered keys.
    fn skip(&self, view: &View, from: i64) -> Result<i64, Fault> {
        let nodes: Vec<Path> = std::iter::successors(Some(self.path.clone()), Path::parent).collect();
        let (first, end) = self.path.descendants();
        let below = self.is_recursive.then_some(KeyRange::Span { from: &first, end: &end });
        let first_change = |keys| match view.history_of(keys, from, LOOKED_UP_CHANGES_MAX) {
            Some(mut history) => history.next().map_or(Ok(history.upto() + 1), |events| events.map(|it| it.revision)),
            None => Ok(from),
        };
        let mut ranges = nodes.iter().map(|path| KeyRange::One(path.key())).chain(below);
        ranges.try_fold(i64::MAX, |first, keys| Ok(first.min(first_change(keys)?)))
    }

    /// The first change to report in these revisions. Those up to `started` precede the request.
    fn search(&self, who: &Identified, revisions: RangeInclusive<i64>, started: i64) -> Result<Option<Change>, Fault> {
        let mut marked = None;
        let events_from = |main| who.view.events_from(Revision { main, sub: 0 });
        let mut events = events_from(*revisions.start());
        while let Some(found) = events.next() {
            let (revision, event) = found?;
            let removal = marked.take().filter(|_| event.sub == 1);
            if revision > *revisions.end() {
                break;
            }
            if event.sub == 0 && event.key == v2keys::REMOVAL {
                marked = Action::parse(tree::fields(&event.kv).value);
                continue;
            }
            let when = if revision <= started { When::BeforeRequest } else { When::AfterRequest };
            if (event.sub == 0 || removal.is_some())
                && let Some(path) = Path::of_key(&event.key).filter(|path| self.covers(path, when))
                && let Some(change) =
                    Change::read(&who.view, revision, path, &event, removal.unwrap_or(Action::Delete))?
                && self.reports(who, &change, when)?
            {
                return Ok(Some(change));
            }
            // A client of version 3 can delete the watched node after other keys, in the same revision.
            if (event.key == self.path.key() || event.sub >= SKIPPED_EVENTS_MAX || revision == *revisions.end())
                && tree::node_at(&who.view, &self.path, revision)?.is_none()
                && let Some(node) = tree::node_at(&who.view, &self.path, revision - 1)?
                && let change = Change::removal(Action::Delete, revision, node)
                && self.reports(who, &change, when)?
            {
                return Ok(Some(change));
            }
            if revision == *revisions.end() {
                break;
            }
            if event.sub >= SKIPPED_EVENTS_MAX {
                events = events_from(revision + 1);
            }
        }
        Ok(None)
    }
}

/// The response with the first change at or after `index`, or with all of them. Index 0 stands for the next revision.
///
/// # Errors
/// If a compaction may have dropped such a change.
pub(crate) async fn respond(
    credentials: &Credentials<'_>,
    who: Identified,
    filter: Filter,
    index: u64,
    is_stream: bool,
) -> Result<Response<Body>, Error> {
    let started = who.view.revision();
    let mut next = if index == 0 { started + 1 } else { i64::try_from(index).unwrap_or(i64::MAX) };
    let (handle, user) = (credentials.handle.clone(), who.caller.user);
    let flow = credentials.flow.with_user(&user);
    if is_compacted(&who.view, next) {
        let (oldest, view, filter) = (who.view.compacted() + 1, who.view, filter.clone());
        let is_complete = handle.shares().read(&flow, Length::Long, move || filter.has_lost_nothing(&view, next)).await;
        if !is_complete.map_err(|fault| handle.fail(fault))? {
            let cause = format!("the requested history has been cleared [{oldest}/{index}]");
            return Err(Error::new(Code::IndexCleared, cause).at(started));
        }
        next = oldest;
    }
    let _counted = counts::watcher(&handle);
    let waiter = Waiter { handle, user, flow, filter, started, next, last: started, watch: None, _counted };
    let mut response = response::streamed(stream::try_unfold(Some(waiter), move |waiter| async move {
        let Some(mut waiter) = waiter else { return Ok(None) };
        Ok(waiter.next_change().await?.map(|change| (change.to_json(), is_stream.then_some(waiter))))
    }));
    response.extensions_mut().insert(net::drain::Lasting);
    Ok(response)
}

/// A change needs its own revision and the previous one.
fn is_compacted(view: &View, revision: i64) -> bool {
    revision <= view.compacted()
}

struct Waiter {
    handle: Handle,
    user: String,
    flow: fair::Flow,
    filter: Filter,
    /// The revision at the time of the request.
    started: i64,
    /// The revisions that remain to be searched.
    next: i64,
    last: i64,
    /// Opened when the past has been searched.
    watch: Option<WatchStream>,
    _counted: counts::Watcher,
}

impl Waiter {
    /// Returns `None` if the client is too far behind or has lost its permission. Its next request gets the reason.
    ///
    /// # Errors
    /// If the member stops or stalls.
    async fn next_change(&mut self) -> io::Result<Option<Change>> {
        loop {
            if self.next > self.last && !self.await_events().await? {
                return Ok(None);
            }
            let who = Identified::new(self.handle.view_of_event(self.last), &self.user);
            let is_served = serving::check(&self.handle, &who.view).is_ok() && self.filter.is_allowed(&who);
            if !is_served || is_compacted(&who.view, self.next) {
                return Ok(None);
            }
            let (filter, next, last, started) = (self.filter.clone(), self.next, self.last, self.started);
            let search = move || {
                let search_from = |from: i64, revisions: i64| {
                    let upto = last.min(from + revisions);
                    Ok::<_, Fault>((upto, if from <= upto { filter.search(&who, from..=upto, started)? } else { None }))
                };
                match search_from(next, UNSKIPPED_REVISIONS_MAX)? {
                    (upto, None) if upto < last => search_from(filter.skip(&who.view, upto + 1)?, SEARCH_REVISIONS_MAX),
                    near => Ok(near),
                }
            };
            // Revisions of other keys can be large.
            let searched = self.handle.shares().read(&self.flow, Length::long_if(last > next), search).await;
            let (upto, found) = searched.map_err(|fault| io::Error::other(self.handle.fail(fault)))?;
            self.next = found.as_ref().map_or(upto, |change| change.revision) + 1;
            if found.is_some() {
                return Ok(found);
            }
        }
    }

    /// Waits for revisions that change the watched keys. Returns false if they were compacted before they were read.
    async fn await_events(&mut self) -> io::Result<bool> {
        let watch = self.watch.get_or_insert_with(|| {
            let Filter { path, is_recursive } = &self.filter;
            let range_end = if *is_recursive { path.descendants().1 } else { Default::default() };
            let (key, start_revision) = (path.key().clone(), self.next);
            let watch = self.handle.watch(&self.flow);
            // The range includes siblings with longer names. The caller is checked for each change instead.
            watch.create(Caller::root(), WatchCreateRequest { key, range_end, start_revision, ..Default::default() });
            watch
        });
        loop {
            let response = tokio::select! {
                response = watch.next() => response,
                () = self.handle.until_closing() => None,
                () = self.handle.until_streams_end() => None,
                // Clients of version 2 resume a wait at their next endpoint.
                () = self.handle.until_outage() => None,
            };
            let response = response.ok_or(io::ErrorKind::ConnectionAborted)?;
            if response.canceled {
                return Ok(false);
            }
            if let Some(revisions) = response.revisions() {
                (self.next, self.last) = revisions.into_inner();
                return Ok(true);
            }
        }
    }
}
