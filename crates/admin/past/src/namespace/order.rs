//! The order of the writes. Controllers run meanwhile, and react to each of them.
//!
//! - The garbage collector deletes an object whose owners are missing, so owners come first.
//! - The API server refuses to create or update objects in a missing namespace. The Namespace therefore comes last, and
//!   no controller can replace an object that is still to come. An interrupted restore stays in that state.
//! - The garbage collector remembers deleted owners by their UIDs. If it sees an object before its owner, it examines
//!   that owner, and deletes it if the next owner is remembered. Each level of ownership is therefore one stage, and a
//!   pause separates the stages.
//! - In an existing namespace, a Deployment would use such a pause to create its ReplicaSet. There the first two levels
//!   are one stage, and a Deployment shares a txn with its newest ReplicaSet. The topmost owner is not at risk.
//! - No txn has two objects of one resource. The API server ends a watch that falls behind, and its client resumes after
//!   the last revision that it has seen. It would never see the other objects of that revision.

use std::cmp::Reverse;
use std::collections::HashMap;

use crate::Change;
use k8s::Owner;

use crate::namespace::layout::NAMESPACES;
use crate::namespace::stored::{Stored, text};

/// Longer chains of owners, and cycles, end at this level.
const LEVELS_MAX: usize = 16;
/// The owners of an unreadable object are unknown, so it follows the readable ones.
const UNREADABLE_LEVEL: usize = 2 * LEVELS_MAX;
const NAMESPACE_LEVEL: usize = 4 * LEVELS_MAX;

/// The position of an object. Each of its owners has a lower level, and no higher family.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// The index of the topmost owner.
    family: usize,
    level: usize,
}

/// For each object, its owners with their indexes. An owner that is not among the objects has none.
pub fn owners(objects: &[Stored]) -> Vec<Vec<(Owner<'_>, Option<usize>)>> {
    let (mut by_uid, mut unreadable) = (HashMap::new(), HashMap::<_, Vec<_>>::new());
    for (at, object) in objects.iter().enumerate() {
        match object.uid() {
            Some(uid) => drop(by_uid.insert(uid, at)),
            None => unreadable.entry(object.name.as_str()).or_default().push(at),
        }
    }
    let find = |owner: &Owner<'_>| {
        let kind = owner.kind.to_lowercase();
        let is_of_kind = |at: &&usize| objects[**at].kubectl_resource().starts_with(kind.trim_end_matches('y'));
        by_uid.get(owner.uid).or_else(|| unreadable.get(owner.name)?.iter().find(is_of_kind)).copied()
    };
    let mut all = Vec::new();
    for object in objects {
        let mut found = Vec::new();
        for owner in k8s::owners(&object.json) {
            // A cluster-scoped object cannot be owned by one in a namespace.
            let at = if object.resource == NAMESPACES { None } else { find(&owner) };
            found.push((owner, at));
        }
        all.push(found);
    }
    all
}

/// The rank of each object, from the result of [`owners`].
pub fn ranks(objects: &[Stored], owners: &[Vec<(Owner<'_>, Option<usize>)>]) -> Vec<Rank> {
    let alone = |at: usize| match objects[at].resource.as_str() {
        NAMESPACES => Rank { family: usize::MAX, level: NAMESPACE_LEVEL },
        resource if objects[at].json.is_null() => {
            Rank { family: usize::MAX, level: UNREADABLE_LEVEL + usual_level(resource) }
        }
        _ => Rank { family: at, level: 0 },
    };
    let mut ranks: Vec<Rank> = (0..objects.len()).map(alone).collect();
    for _ in 0..LEVELS_MAX {
        let below_owners = |at: usize| {
            let above = || owners[at].iter().filter_map(|(_, owner)| Some(ranks[(*owner)?]));
            Some(Rank {
                family: above().map(|owner| owner.family).max()?,
                level: above().map(|owner| owner.level).max()? + 1,
            })
        };
        ranks = (0..objects.len()).map(|at| below_owners(at).unwrap_or_else(|| alone(at))).collect();
    }
    ranks
}

/// The level of a resource among the owners that Kubernetes and most operators create.
fn usual_level(resource: &str) -> usize {
    match resource {
        _ if resource.contains('.') => 0,
        "cronjobs" | "daemonsets" | "deployments" | "statefulsets" | "controllers" | "serviceaccounts" => 1,
        "jobs" | "replicasets" | "services/specs" => 2,
        "pods" => 3,
        _ => 4,
    }
}

/// The txns that need no pause between them.
pub type Stage = Vec<Vec<Change>>;

/// An object that is written.
pub struct Write<'a> {
    pub rank: Rank,
    pub old: &'a Stored,
    pub current: Option<&'a Stored>,
}

/// Sorts the writes into stages. No stage or txn is empty, and the Namespace has its own.
pub fn stages(mut writes: Vec<Write<'_>>, namespace_exists: bool) -> Vec<Stage> {
    let stage = |write: &Write<'_>| if namespace_exists { write.rank.level.max(1) } else { write.rank.level };
    let rollout = |write: &Write<'_>| {
        text(&write.old.json["metadata"]["annotations"]["deployment.kubernetes.io/revision"]).parse::<u64>().ok()
    };
    writes.sort_by_cached_key(|write| (stage(write), write.rank, Reverse(rollout(write))));
    let txns = |writes: &[Write<'_>]| {
        let (mut txns, mut family, mut resources) = (Stage::new(), None, Vec::<&str>::new());
        for Write { rank, old, current } in writes {
            if family.replace(rank.family) != Some(rank.family) || resources.contains(&old.resource.as_str()) {
                resources.clear();
                txns.push(Vec::new());
            }
            resources.push(&old.resource);
            let change = Change { before: current.map(|it| it.kv.clone()), after: Some(old.kv.clone()) };
            txns.last_mut().expect("the first write begins a txn").push(change);
        }
        txns
    };
    writes.chunk_by(|one, other| stage(one) == stage(other)).map(txns).collect()
}
