//! Takes backups and restores clusters from them.

use super::{CLUSTER, World};
use crate::check;
use crate::model::Model;
use member::boot;
use member::ids::{Index, Term};
use member::log::Identity;
use store::roster::Member;
use store::{RestoredCluster, Settings};

/// The first term of a restored cluster.
const FIRST_TERM: Term = Term(1);

/// A point-in-time copy of one member's data.
pub struct Backup {
    /// The snapshot in etcd's database format.
    image: Vec<u8>,
    /// The model at the snapshot's index.
    model: Model,
    /// Requests that clients had sent.
    asked: u64,
}

impl World {
    /// Saves a snapshot of a running member, as a client would.
    pub fn back_up(&self, slot: usize) -> Backup {
        let member = self.slots[slot].alive.as_ref().expect("the member is running");
        let (position, content) = member.snapshot().expect("a healthy disk can be read");
        let model = check::model_at(&self.record, position.index);
        Backup { image: content.bytes, model, asked: self.record.counts.asked }
    }

    /// Restores all members from the backup, like `etcdutl snapshot restore`. Call it before they start. A positive
    /// `bump` raises the revision and compacts all earlier ones.
    pub fn restore_from(&mut self, backup: &Backup, bump: i64) {
        let mut members: Vec<Member> =
            self.slots.iter().map(|slot| Member { id: slot.id, ..Member::default() }).collect();
        members.sort_unstable_by_key(|member| member.id);
        let index = Index(members.len() as u64);
        let beginning = RestoredCluster { members, index, term: FIRST_TERM, bump, ..Default::default() };
        for slot in &self.slots {
            let identity = Identity { member_id: slot.id, cluster_id: CLUSTER };
            let settings = Settings { member_id: slot.id, cluster_id: CLUSTER, ..Settings::default() };
            let restored = boot::restore(&slot.disk, identity, &backup.image, &beginning, settings);
            restored.expect("a whole image is restored on an empty disk");
        }
        let mut model = backup.model.clone();
        if bump > 0 {
            model.revision += bump;
            model.compacted = model.revision;
            model.compactions.insert(model.revision);
        }
        // Leases restart with their full TTL.
        self.record.leases = model.leases.iter().map(|(&lease, &ttl)| (lease, (self.now, ttl))).collect();
        self.record.initial = (index, model);
        // Lease ids are derived from this number and never reused.
        self.record.counts.asked = backup.asked;
    }
}
