//! The implementation of [`Local`], through which the peer transport calls into this member.

use crate::access::{Access, Credentials, Freshness};
use crate::handle::{Error, Unavailable, View, WeakHandle};
use crate::run::fail::Fatal;
use crate::run::inbox::Inbox;
use crate::run::log_executor::LogExecutor;
use arc_swap::ArcSwap;
use bytes::Bytes;
use disk::{Disk, DiskFile, OsDisk};
use member::boot::{self, ReceivedSnapshots};
use member::core::{Input, Process, Status};
use member::history::{AtStart, HistorySummary};
use member::ids::{Index, MemberId};
use parking_lot::Mutex;
use peer::{
    BoxFuture, HashKv, LeaseError, Local, PromoteError, RejoinError, RemainingLease, SnapshotBody, SnapshotSink,
};
use raft::SnapshotOutcome;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use store::ReadError;
use store::auth::Operation;
use store::roster::Member;
use store::snapshot::WriteError;

/// The parts of this member that the peer transport uses.
pub struct LocalMember {
    pub inbox: Arc<Inbox>,
    pub log: Arc<LogExecutor>,
    pub view: Arc<ArcSwap<View>>,
    pub disk: OsDisk,
    pub fatal: Fatal,
    /// Numbers the temporary files of incoming snapshots.
    pub parts: AtomicU64,
    /// Locked while snapshot files are renamed or removed.
    pub received: Arc<Mutex<ReceivedSnapshots>>,
    /// The peers that have reported that this member was removed.
    pub removed: tokio::sync::watch::Sender<std::collections::BTreeSet<MemberId>>,
    /// A member whose host belongs to the cluster that has replaced this one.
    pub replaced: tokio::sync::watch::Sender<Option<Member>>,
    /// The id of a member of each cluster whose place this one is meant to take.
    pub predecessors: Vec<u64>,
    /// Set during the first start if a peer reports that this member has run before. Holds the peer's URL and its
    /// record of this member.
    pub has_run: tokio::sync::watch::Sender<Option<(String, Member)>>,
    pub history: AtStart,
    pub status: Arc<ArcSwap<Status>>,
    /// Serves the lease, promotion and downgrade requests of peers.
    pub handle: WeakHandle,
}

impl LocalMember {
    fn view(&self) -> View {
        View::clone(&self.view.load())
    }
}

impl Local for LocalMember {
    fn deliver(&self, message: raft::Message) {
        self.inbox.message(message);
    }

    fn gather(&self, work: &mut dyn FnMut()) {
        self.inbox.gather(work);
    }

    fn gather_appends(&self, work: &mut dyn FnMut()) {
        self.log.write_after(|| self.inbox.gather(work));
    }

    fn unreachable(&self, id: MemberId) {
        self.inbox.report(Input::Unreachable(id));
    }

    fn down(&self, id: MemberId) {
        // Requests are processed after messages, so the peer's last messages do not cancel this. If the queue is full,
        // the transport repeats the report.
        let _ = self.inbox.request(Input::Down(id));
    }

    fn up(&self, id: MemberId, process: Process) {
        // It stays in order with the reports of `down`, which also expire by themselves.
        let _ = self.inbox.request(Input::Up { from: id, process });
    }

    fn receiving(&self) {
        self.inbox.report(Input::Receiving);
    }

    fn cannot_forward(&self, id: MemberId) {
        self.inbox.report(Input::CannotForward(id));
    }

    fn snapshot_sent(&self, id: MemberId, outcome: SnapshotOutcome) {
        self.inbox.report(Input::SnapshotSent { to: id, outcome });
    }

    fn removed(&self, by: MemberId) {
        self.removed.send_if_modified(|reporters| reporters.insert(by));
    }

    fn replaced(&self, id: MemberId) {
        // The host of a member that was just added may have any past.
        if let Some(member) = self.view().roster().get(id).filter(|member| member.has_run()) {
            self.replaced.send_replace(Some(member.clone()));
        }
    }

    fn predecessors(&self) -> &[u64] {
        // A restored cluster that does not serve must not stop the old one.
        if self.status.load().leader == MemberId::NONE { &[] } else { &self.predecessors }
    }

    fn has_run(&self, url: &str, me: Member) {
        self.has_run.send_replace(Some((url.to_owned(), me)));
    }

    fn snapshot(&self) -> io::Result<SnapshotBody> {
        let (view, fatal) = (self.view(), self.fatal.clone());
        let plan = view.image().map_err(|fault| read_failed(&fatal, fault))?;
        let meta = raft::SnapshotMeta {
            index: view.applied(),
            term: view.term(),
            conf_state: boot::raft_conf_state(&view.conf_state()),
        };
        Ok(SnapshotBody {
            meta,
            data: plan.snapshot_data().map_err(|fault| read_failed(&fatal, fault))?.into(),
            size_bytes: plan.size_bytes(),
            write: Box::new(move |sink| {
                plan.write(sink).map_err(|error| match error {
                    WriteError::Sink(_) => io::Error::other(error),
                    WriteError::Fault(fault) => read_failed(&fatal, fault),
                })
            }),
        })
    }

    fn trusted_index(&self) -> Option<Index> {
        self.handle.upgrade().ok().filter(|handle| !handle.is_corrupt()).map(|handle| handle.view().applied())
    }

    fn receive_snapshot(&self, index: Index, metadata: Bytes) -> io::Result<Box<dyn SnapshotSink>> {
        // Two peers may send a snapshot with the same index, so each transfer gets its own file.
        let number = self.parts.fetch_add(1, Ordering::Relaxed);
        let (part, file) = boot::begin_snapshot(&self.disk, index, number)?;
        let (disk, received) = (self.disk.clone(), self.received.clone());
        Ok(Box::new(SnapshotFile { disk, file, part, index, metadata, received, length: 0, is_complete: false }))
    }

    fn discard_snapshot(&self, index: Index) {
        let applied = self.view().applied();
        let mut received = self.received.lock();
        if let Err(error) = received.discard(&self.disk, index, applied) {
            tracing::warn!(index = index.0, error = %error, "cannot remove an obsolete snapshot");
        }
    }

    fn members(&self) -> Vec<proto::etcdserverpb::Member> {
        self.view().roster().to_wire()
    }

    fn summary(&self) -> HistorySummary {
        let (view, status) = (self.view.load(), self.status.load());
        let mut summary = self.history.summary(&view, &status);
        summary.is_confirmed |= self.handle.upgrade().is_ok_and(|handle| handle.is_confirmed());
        summary
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.view().roster().is_removed(id)
    }

    fn removed_ids(&self) -> Vec<MemberId> {
        self.view().roster().removed().collect()
    }

    fn awaits(&self, id: MemberId) -> bool {
        self.status.load().awaited_voters.contains(&id)
    }

    fn data_lost(&self, id: MemberId) {
        tracing::warn!("remote-peer-id" = id.hex(), "no longer waiting for a voter that has lost its data");
        self.inbox.report(Input::DataLost(id));
    }

    fn rejoin(&self, request: member::rejoin::Request) -> BoxFuture<Result<MemberId, RejoinError>> {
        let handle = self.handle.upgrade().map_err(|error| RejoinError::Failed(error.to_string()));
        Box::pin(async move { handle?.rejoin(request).await })
    }

    fn cluster_version(&self) -> Option<String> {
        self.view().roster().cluster_version().map(str::to_owned)
    }

    fn downgrade_enabled(&self) -> BoxFuture<Result<bool, String>> {
        let handle = self.handle.clone();
        Box::pin(async move {
            let handle = handle.upgrade().map_err(|error| error.to_string())?;
            handle.linearizable().await.map_err(|error| error.to_string())?;
            Ok(handle.view().roster().downgrade().is_some_and(|downgrade| downgrade.enabled))
        })
    }

    fn promote(
        &self,
        id: MemberId,
        token: Option<Bytes>,
    ) -> BoxFuture<Result<Vec<proto::etcdserverpb::Member>, PromoteError>> {
        let handle = self.handle.clone();
        Box::pin(async move {
            let handle = handle.upgrade().map_err(|error| PromoteError::Other(error.to_string()))?;
            let credentials = token.as_ref().map_or(Credentials::None, Credentials::Token);
            let access = Access { handle: &handle, credentials, flow: &fair::Flow::default() };
            access
                .authorize(Operation::Admin, Freshness::Confirmed)
                .await
                .map_err(|error| PromoteError::from(&error))?;
            handle.promote(id, token).await.map_err(|error| PromoteError::from(&error))
        })
    }

    fn hash_kv(&self, revision: i64) -> Result<HashKv, String> {
        let view = self.view();
        let hash = view.hash_kv(revision).map_err(|error| match error {
            ReadError::Refusal(_) => error.to_string(),
            ReadError::Fault(fault) => read_failed(&self.fatal, fault).to_string(),
        })?;
        Ok(HashKv {
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.hash_revision,
            revision: view.revision(),
        })
    }

    fn chain(&self) -> Option<Vec<u8>> {
        Some(self.view.load().chain().encode())
    }

    fn keep_alive(&self, id: i64, forwarder: Option<member::core::Forwarder>) -> BoxFuture<Result<i64, LeaseError>> {
        let handle = self.handle.clone();
        Box::pin(async move {
            let handle = handle.upgrade().map_err(|error| LeaseError::Other(error.to_string()))?;
            match handle.keep_alive_as_leader(&[id], forwarder).await.map(|ttls| ttls[0]) {
                Ok(0) => Err(LeaseError::NotFound),
                Ok(ttl) => Ok(ttl),
                Err(error) => Err(lease_error(&error)),
            }
        })
    }

    fn time_to_live(&self, id: i64, keys: bool) -> BoxFuture<Result<RemainingLease, LeaseError>> {
        let handle = self.handle.clone();
        Box::pin(async move {
            let handle = handle.upgrade().map_err(|error| LeaseError::Other(error.to_string()))?;
            let left = handle.time_to_live_as_leader(id, keys).await.map_err(|error| lease_error(&error))?;
            if left.ttl < 0 {
                return Err(LeaseError::NotFound);
            }
            Ok(RemainingLease { ttl: left.ttl, granted_ttl: left.granted_ttl, keys: left.keys })
        })
    }
}

/// An incoming snapshot. The file gets its final name only when it is complete and durable.
struct SnapshotFile {
    disk: OsDisk,
    file: Arc<dyn DiskFile>,
    part: String,
    index: Index,
    received: Arc<Mutex<ReceivedSnapshots>>,
    /// The data of the snapshot message that accompanied the file.
    metadata: Bytes,
    length: u64,
    is_complete: bool,
}

impl SnapshotSink for SnapshotFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(self.length, &[bytes])?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.file.sync()?;
        // Validate first: a snapshot that raft has accepted cannot be rolled back.
        boot::check_image(&self.disk, &self.part, &self.metadata).map_err(io::Error::other)?;
        let mut received = self.received.lock();
        received.add(&self.disk, &self.part, self.index, &self.metadata)?;
        self.is_complete = true;
        Ok(())
    }
}

impl Drop for SnapshotFile {
    fn drop(&mut self) {
        if !self.is_complete {
            // A partial snapshot is useless. If it cannot be removed, a later transfer overwrites it.
            let _ = self.disk.remove(&self.part);
        }
    }
}

/// Halts the member. Returns the error for the peer.
fn read_failed(fatal: &Fatal, fault: store::Fault) -> io::Error {
    fatal.read_failed(fault);
    io::Error::other(Error::from(Unavailable::Stopped))
}

fn lease_error(error: &Error) -> LeaseError {
    match error {
        Error::Unavailable(Unavailable::NotLeader) => LeaseError::NotPrimary,
        Error::Unavailable(Unavailable::TimeoutWaitApplied) => LeaseError::ApplyTimeout,
        other => LeaseError::Other(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use member::ids::Term;

    use super::*;
    use crate::scratch::scratch_disk;

    /// A member that has applied three entries.
    fn local(disk: &OsDisk) -> LocalMember {
        let mut store = store::Store::create(disk, boot::dirs::STORE, store::Settings::default()).unwrap();
        let entry = |index| store::Entry {
            index: Index(index),
            term: Term(1),
            kind: store::EntryKind::Normal,
            data: Bytes::new(),
        };
        store.apply(&[1, 2, 3].map(entry), &|_| true).unwrap();
        let identity = member::log::Identity { cluster_id: 1, member_id: MemberId(2) };
        let log = member::log::Log::create(disk, boot::dirs::LOG, identity, 1 << 20).unwrap();
        let inbox: Arc<Inbox> = Arc::default();
        LocalMember {
            log: Arc::new(LogExecutor::new(log, inbox.clone(), Fatal::default())),
            fatal: Fatal::default(),
            inbox,
            view: Arc::new(ArcSwap::from_pointee(store.view())),
            disk: disk.clone(),
            parts: AtomicU64::new(0),
            received: Arc::default(),
            removed: tokio::sync::watch::Sender::default(),
            replaced: tokio::sync::watch::Sender::default(),
            predecessors: Vec::new(),
            has_run: tokio::sync::watch::channel(None).0,
            history: AtStart::default(),
            status: Arc::default(),
            handle: WeakHandle::default(),
        }
    }

    fn receive(local: &LocalMember, index: u64) {
        let SnapshotBody { data, write, .. } = local.snapshot().unwrap();
        let mut sink = local.receive_snapshot(Index(index), data).unwrap();
        write(&mut |bytes| sink.write(bytes)).unwrap();
        sink.finish().unwrap();
    }

    fn files(local: &LocalMember) -> Vec<String> {
        local.disk.list(boot::dirs::SNAPSHOTS).unwrap()
    }

    #[test]
    fn snapshot_is_removed_with_its_last_reference_or_once_applied() {
        let (_directory, disk) = &scratch_disk("local");
        let local = local(disk);
        for _ in 0..2 {
            receive(&local, 9);
        }
        let both = ["0000000000000009.snap.db", "0000000000000009.snap.v2"];
        assert_eq!(files(&local), both);
        local.discard_snapshot(Index(9));
        assert_eq!(files(&local), both, "the snapshot was received twice");
        local.discard_snapshot(Index(9));
        assert_eq!(files(&local), [""; 0]);
        // A snapshot at or below the applied index is never installed, however often it was received.
        for _ in 0..2 {
            receive(&local, 3);
        }
        assert_eq!(files(&local).len(), 2);
        local.discard_snapshot(Index(3));
        assert_eq!(files(&local), [""; 0]);
    }

    #[test]
    fn a_halt_ends_incoming_snapshots() {
        let (_directory, disk) = &scratch_disk("halted");
        let local = local(disk);
        let SnapshotBody { data, write, .. } = local.snapshot().unwrap();
        let mut sink = local.receive_snapshot(Index(9), data.clone()).unwrap();
        write(&mut |bytes| sink.write(bytes)).unwrap();
        Fatal::of_member(disk, Arc::default(), Arc::new(|_| {})).halt();
        sink.write(b"more").unwrap_err();
        sink.finish().unwrap_err();
        assert!(local.receive_snapshot(Index(10), data).is_err());
        assert_eq!(files(&local), [""; 0]);
    }

    #[test]
    fn failed_snapshot_rename_leaves_no_files() {
        let (_directory, disk) = &scratch_disk("unnamed");
        let local = local(disk);
        // A directory blocks the final name.
        let path = boot::snapshot_path(Index(9));
        disk.create_dir(&path).unwrap();
        let SnapshotBody { data, write, .. } = local.snapshot().unwrap();
        let mut sink = local.receive_snapshot(Index(9), data).unwrap();
        write(&mut |bytes| sink.write(bytes)).unwrap();
        sink.finish().unwrap_err();
        assert_eq!(files(&local), ["0000000000000009.snap.db"], "no metadata file or partial file remains");
    }
}
