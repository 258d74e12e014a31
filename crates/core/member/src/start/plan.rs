//! How a member opens its data, once that is decided.

use super::flags::{Flags, InitialRestore};
use super::survey::Survey;
use crate::Fault;
use crate::boot::repair::{self, Peers};
use crate::boot::{OpenError, Start, progress};
use crate::first_start::{self, Check, Role};
use crate::ids::MemberId;
use crate::log::Identity;
use disk::Disk;
use store::AcceptedMembers;
use store::roster::Member;

/// The identity and the start mode of a member.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The ids under which it runs.
    pub identity: Identity,
    /// The argument for [`boot::open`](crate::boot::open).
    pub start: Start,
    /// Whether the data directory already contains this member.
    pub is_initialized: bool,
    /// Whether the directory has the marker of `etcdutl cluster restore`.
    pub is_restored: bool,
    /// Whether it continues a first start that was made with another list than that in its flags.
    pub has_other_list: bool,
    /// Set if the member has no data or an unused restore, and no peer shows that it joins a working cluster. A backup
    /// above this revision then has writes that the cluster would lack.
    pub begins_at: Option<i64>,
    /// The members of the cluster that it joins.
    pub join_members: Vec<Member>,
    /// The results of earlier additions, which the `--max-learners` of a joining member might not reproduce.
    pub accepted_members: AcceptedMembers,
    /// Set if its id is not the one that its files or its flags have.
    pub replacement: Option<Replacement>,
    /// The earlier run that its first start must know of. Recording it may have failed so far.
    pub(super) has_run: Option<MemberId>,
}

/// Why a member has a new id.
#[derive(Clone, Debug)]
pub struct Replacement {
    /// In one line.
    pub cause: String,
    /// False if an operator has only removed and added the member.
    pub has_lost_data: bool,
    /// Whether the directory has the logs of the old id.
    pub has_old_logs: bool,
}

impl Plan {
    /// The plan for a directory without this member.
    pub(super) fn new(identity: Identity, start: Start) -> Plan {
        Plan {
            identity,
            start,
            is_initialized: false,
            is_restored: false,
            has_other_list: false,
            begins_at: None,
            join_members: Vec::new(),
            accepted_members: AcceptedMembers::default(),
            replacement: None,
            has_run: None,
        }
    }

    /// The plan to join these members. The member may receive their log from its first entry.
    pub(super) fn join(identity: Identity, join_members: Vec<Member>, survey: &Survey) -> Plan {
        let me = identity.member_id;
        let mut peers = survey.of_cluster(identity.cluster_id);

        let accepted_members =
            match peers.find(|peer| peer.removed.is_some() && peer.members.iter().any(|it| it.id == me)) {
                Some(peer) => AcceptedMembers::of_peer(me, peer.members.iter().map(|it| it.id), peer.removed.clone()),
                None => AcceptedMembers::of_peer(me, join_members.iter().map(|it| it.id), None),
            };
        Plan { join_members, accepted_members, ..Plan::new(identity, Start::Join) }
    }

    /// Moves the logs of the old id aside, if there are any, and returns their new path.
    ///
    /// # Errors
    /// If a disk operation fails. The next start continues.
    pub fn set_aside(&self, disk: &dyn Disk) -> Result<Option<String>, Fault> {
        if !self.replacement.as_ref().is_some_and(|replacement| replacement.has_old_logs) {
            return Ok(None);
        }
        assert!(!self.is_initialized, "a member never sets aside the logs with which it runs");

        // The logs may be the only place that names the peers. Without the record, a start after a crash here would
        // find an empty directory, and follow its flags.
        let mut urls: Vec<String> = self.join_members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        urls.sort();
        urls.dedup();
        Peers { cluster_id: self.identity.cluster_id, urls }.record(disk)?;

        repair::set_aside(disk).map(Some)
    }

    /// Marks a first start. Call this before the logs are opened. Returns the check that the running member must make,
    /// if its first start is incomplete.
    ///
    /// # Errors
    /// If the logs of an earlier run are gone, or a disk operation fails.
    pub fn prepare(&self, disk: &dyn Disk, flags: &Flags) -> Result<Option<Check>, OpenError> {
        // This comes first, because a refused start must not leave the marker of a first one.
        progress::check_logs_exist(disk, self.identity, matches!(self.start, Start::Join))?;

        if let Some(id) = self.has_run {
            first_start::remember_run(disk, id)?;
        }
        if !self.is_initialized {
            let role = if matches!(self.start, Start::New(_)) { Role::Founder } else { Role::Joiner };
            first_start::begin(disk, role)?;
        }

        let mut check = first_start::check(disk, self.identity.member_id, flags.is_strict, flags.begins_anew)?;
        if let Some(check) = &mut check
            && flags.initial_restore == Some(InitialRestore::ByFirstMember)
        {
            check.expect_restore();
        }
        Ok(check)
    }
}
