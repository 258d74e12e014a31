//! Decides for each old object whether it is written.

use std::collections::{BTreeMap, BTreeSet};

use k8s::Owner;

use crate::namespace::earlier::Earlier;
use crate::namespace::layout::{NAMESPACES, SERVICES};
use crate::namespace::order::{self, Stage, Write};
use crate::namespace::outside::Outside;
use crate::namespace::stored::{Stored, is_terminating};
use crate::namespace::transient::{has_finished, is_transient, selecting_services};

/// What a restore would do. Objects are named as for kubectl, such as `deployments/web`.
#[derive(Default)]
pub struct Plan {
    pub(super) stages: Vec<Stage>,
    /// The objects of the changes, with `created` or `changed`.
    pub written: Vec<(String, &'static str)>,
    /// The number of missing objects of each resource that Kubernetes replaces by itself.
    pub skipped: BTreeMap<String, u64>,
    /// The objects that do not return, with the reason.
    pub not_restored: Vec<(String, String)>,
    /// Written objects, with what to check about them.
    pub cautions: Vec<(String, String)>,
    /// The objects that did not exist then, and stay.
    pub kept: Vec<String>,
    /// The keys with which written objects are encrypted.
    pub encryption: BTreeSet<String>,
    /// The resources of written objects that could not be checked.
    pub unchecked: BTreeSet<String>,
    /// The objects that only an earlier revision restores.
    pub earlier: Earlier,
    /// The message for a Terminating namespace. The plan is then for the time when that is gone, and writes nothing.
    pub refusal: Option<String>,
    /// What holds a Terminating namespace: pairs of an object and one of its finalizers.
    pub blockers: Vec<(String, String)>,
}

enum Verdict {
    Write,
    Unchanged,
    Skip,
    Refuse(String),
}

/// Why an old object will not exist, so that Kubernetes would delete its dependents.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    Skipped,
    Replaced,
    Refused,
}

impl Plan {
    /// Both states include the Namespace, if it exists.
    pub(super) fn new(old: &[Stored], current: &[Stored], outside: &Outside) -> Plan {
        let owners = order::owners(old);
        let ranks = order::ranks(old, &owners);
        let mut sorted: Vec<usize> = (0..old.len()).collect();
        sorted.sort_by_key(|at| ranks[*at]);
        let (selecting, mut newer) =
            (selecting_services(old), BTreeMap::from_iter(current.iter().map(|it| (&it.kv.key, it))));
        let (mut plan, mut writes) = (Plan::default(), Vec::new());
        let mut absent = BTreeMap::new();
        for at in sorted {
            let (object, now) = (&old[at], newer.remove(&old[at].kv.key));
            let absent_owners: Option<Vec<Absence>> =
                owners[at].iter().map(|(_, owner)| absent.get(&(*owner)?).copied()).collect();
            let orphaned =
                absent_owners.filter(|all| !all.is_empty()).map(|all| orphan(object, &owners[at][0].0, &all));
            let is_replaced = now.is_some_and(|now| !object.is_version_of(now));
            let verdict = match (now.and_then(|now| existing(object, now)), orphaned) {
                _ if is_transient(object, &selecting) => Verdict::Skip,
                // Deleting the new object would not bring the old one back.
                (Some(Verdict::Refuse(_)), Some(verdict)) if is_replaced => verdict,
                (Some(verdict), _) => verdict,
                _ if is_terminating(&object.json) => Verdict::Refuse("it was being deleted then".to_owned()),
                (None, Some(verdict)) => verdict,
                (None, None) => outside.obstacle(object).map_or(Verdict::Write, Verdict::Refuse),
            };
            let absence = match verdict {
                Verdict::Write => None,
                _ if !is_replaced && now.is_some_and(|now| !is_terminating(&now.json)) => None,
                Verdict::Skip => Some(Absence::Skipped),
                _ if is_replaced => Some(Absence::Replaced),
                _ => Some(Absence::Refused),
            };
            absent.extend(absence.map(|absence| (at, absence)));
            match verdict {
                Verdict::Write => {
                    writes.push(Write { rank: ranks[at], old: object, current: now });
                    plan.add_written(object, now, &owners[at], outside);
                }
                Verdict::Skip if now.is_none() => *plan.skipped.entry(object.kubectl_resource()).or_default() += 1,
                Verdict::Skip | Verdict::Unchanged => {}
                Verdict::Refuse(reason) => plan.not_restored.push((object.label(), reason)),
            }
        }
        let selecting = selecting_services(current);
        plan.kept = newer.values().filter(|object| !is_transient(object, &selecting)).map(|it| it.label()).collect();
        let namespace_exists = current.iter().any(|object| object.resource == NAMESPACES);
        plan.stages = order::stages(writes, namespace_exists);
        plan.written.sort();
        plan
    }

    fn add_written(
        &mut self,
        object: &Stored,
        now: Option<&Stored>,
        owners: &[(Owner<'_>, Option<usize>)],
        outside: &Outside,
    ) {
        let exists = now.is_some();
        self.written.push((object.label(), if exists { "changed" } else { "created" }));
        self.encryption.extend(object.encryption.clone());
        if object.json.is_null() && !matches!(object.resource.as_str(), "secrets" | "configmaps") {
            self.unchecked.insert(object.kubectl_resource());
        }
        let mut cautions = vec![effect(object, exists).map(str::to_owned)];
        if !exists {
            let foreign = owners.first().filter(|_| owners.iter().all(|(_, at)| at.is_none())).map(|(owner, _)| {
                format!(
                    "its owner {} is not in the namespace. If that is gone, Kubernetes deletes it again",
                    describe(owner)
                )
            });
            cautions.extend([foreign, outside.lost_volume(object)]);
        }
        self.cautions.extend(cautions.into_iter().flatten().map(|caution| (object.label(), caution)));
    }
}

fn describe(owner: &Owner<'_>) -> String {
    format!("{} {}", owner.kind, owner.name)
}

/// The verdict for an object whose owners are all absent. `first` is the first of them.
fn orphan(object: &Stored, first: &Owner<'_>, absences: &[Absence]) -> Verdict {
    let has_data = matches!(object.resource.as_str(), "persistentvolumeclaims" | "secrets" | "configmaps");
    let fate = match absences[0] {
        _ if !has_data && absences.iter().all(|absence| *absence == Absence::Skipped) => return Verdict::Skip,
        Absence::Replaced => "was created again, and is another object now",
        Absence::Skipped | Absence::Refused => "does not return",
    };
    Verdict::Refuse(format!("its owner {} {fate}", describe(first)))
}

/// The verdict for an object whose key exists, unless it may be overwritten.
///
/// Controllers and kubelets rely on the API server to refuse a change of the UID, and most changes of pods and claims.
fn existing(old: &Stored, now: &Stored) -> Option<Verdict> {
    let reason = match old.resource.as_str() {
        _ if is_terminating(&now.json) => "it is being deleted. Run the command again when it is gone",
        "pods" if old.is_version_of(now) => return Some(Verdict::Unchanged),
        resource if resource != "pods" && old.has_content_of(now) => return Some(Verdict::Unchanged),
        NAMESPACES if !old.is_version_of(now) => "it was created again, and keeps its current labels and annotations",
        // Deleting a new claim could destroy its volume, so that is not advised.
        "persistentvolumeclaims" => "an existing claim is not overwritten",
        _ if !old.is_version_of(now) => "a new object has its name. To get the old one, delete that with kubectl first",
        _ => return None,
    };
    Some(Verdict::Refuse(reason.to_owned()))
}

/// What the return of an object sets off outside the namespace.
fn effect(object: &Stored, exists: bool) -> Option<&'static str> {
    match object.resource.as_str() {
        _ if object.json.is_null() => None,
        "jobs" if !has_finished(object) => Some("it had not finished then, so its pods run again"),
        "cronjobs" if object.json["spec"]["suspend"] != true => {
            Some("it starts a Job at once if a run was due since then, even if that run has taken place")
        }
        "pods" => {
            Some("it returns to its old node with its old status. If the node is gone, Kubernetes deletes it again")
        }
        SERVICES if !exists && object.json["spec"]["type"] == "LoadBalancer" => {
            Some("its load balancer may get another address")
        }
        _ => None,
    }
}
