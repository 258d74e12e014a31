//! The replicated state as clients see it: reading it from a member, and comparing it with the expected one.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{LeaseTimeToLiveRequest, Member, MemberListRequest, RangeRequest};
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use std::collections::BTreeMap;
use std::fmt::Debug;
use testkit::ledger;

/// Leases, users and roles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objects {
    /// The granted TTL and the sorted keys of each lease.
    pub leases: BTreeMap<i64, (i64, Vec<Bytes>)>,
    /// The roles of each user.
    pub users: BTreeMap<String, Vec<String>>,
    /// The keys for which each role but `root` has a permission.
    pub roles: BTreeMap<String, Vec<Bytes>>,
    pub is_auth_enabled: bool,
}

/// The state of one member, or the expected one.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The keys at each compared revision.
    pub contents: BTreeMap<i64, Vec<KeyValue>>,
    /// Sorted by id.
    pub members: Vec<Member>,
    pub objects: Objects,
    pub alarms: usize,
    pub cluster_version: String,
}

impl State {
    /// Reads the state of the member with this client and client port. The first read is linearizable.
    pub async fn read(client: &Client, port: u16, revisions: impl Iterator<Item = &i64>) -> Result<State> {
        let mut state = State::default();
        for &revision in revisions {
            let all = Bytes::from_static(b"\0");
            let range = RangeRequest { key: all.clone(), range_end: all, revision, ..RangeRequest::default() };
            let found = client.range(range).await.with_context(|| format!("a range at revision {revision}"))?;
            state.contents.insert(revision, found.kvs);
        }
        state.members = client.member_list(MemberListRequest { linearizable: true }).await?.members;
        state.members.sort_by_key(|member| member.id);
        state.objects = Objects::read(client).await?;
        state.alarms = client.alarm_list().await?.alarms.len();
        state.cluster_version = cluster_version(port).await?;
        Ok(state)
    }

    /// Fails at the first difference.
    pub fn compare(&self, expected: &State) -> Result<()> {
        for (revision, expected) in &expected.contents {
            ledger::compare(&self.contents[revision], expected, *revision)?;
        }
        same("the members", &self.members, &expected.members)?;
        same("the leases, users or roles", &self.objects, &expected.objects)?;
        same("the alarms", &self.alarms, &expected.alarms)?;
        same("the cluster versions", &self.cluster_version, &expected.cluster_version)
    }
}

impl Objects {
    async fn read(client: &Client) -> Result<Objects> {
        let mut objects = Objects { is_auth_enabled: client.auth_status().await?.enabled, ..Objects::default() };
        for lease in client.lease_list().await?.leases {
            let mut found = client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease.id, keys: true }).await?;
            found.keys.sort();
            objects.leases.insert(lease.id, (found.granted_ttl, found.keys));
        }
        for user in client.user_list().await?.users {
            objects.users.insert(user.clone(), client.user_get(&user).await?.roles);
        }
        // The permissions of the role root are implicit, and only some releases list them.
        for role in client.role_list().await?.roles.into_iter().filter(|role| role != "root") {
            let permissions = client.role_get(&role).await?.perm;
            objects.roles.insert(role, permissions.into_iter().map(|permission| permission.key).collect());
        }
        Ok(objects)
    }
}

/// The cluster version that the member with this client port reports.
pub async fn cluster_version(port: u16) -> Result<String> {
    let versions = testkit::http1::try_get(port, "/version").await?.json();
    Ok(versions["etcdcluster"].as_str().context("/version has no cluster version")?.to_owned())
}

/// Fails unless all members have the same hash and compacted revision.
pub fn compare_hashes(hashes: &BTreeMap<String, (u32, i64)>) -> Result<()> {
    let is_equal = hashes.values().min() == hashes.values().max();
    ensure!(is_equal, "the members differ in (hash, compacted revision): {hashes:?}");
    Ok(())
}

fn same<T: Debug + PartialEq>(what: &str, found: &T, expected: &T) -> Result<()> {
    ensure!(found == expected, "{what} differ\n  found:    {found:?}\n  expected: {expected:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(change: impl FnOnce(&mut State)) -> Option<String> {
        let mut expected = State { members: vec![Member::default()], ..State::default() };
        expected.contents.insert(5, vec![KeyValue::default()]);
        let mut found = expected.clone();
        change(&mut found);
        let error = found.compare(&expected).err()?;
        error.to_string().lines().next().map(str::to_owned)
    }

    fn keys(state: &mut State) -> &mut Vec<KeyValue> {
        state.contents.get_mut(&5).unwrap()
    }

    #[test]
    fn a_missing_changed_or_additional_key_is_detected() {
        let differs = Some("the keys at revision 5 differ".to_owned());
        assert_eq!(difference(|_| ()), None);
        assert_eq!(difference(|state| keys(state).clear()), differs);
        assert_eq!(difference(|state| keys(state)[0].lease = 1), differs);
        assert_eq!(difference(|state| keys(state).push(KeyValue::default())), differs);
    }

    #[test]
    fn a_difference_in_other_state_is_detected() {
        assert_eq!(difference(|state| state.members[0].is_learner = true).unwrap(), "the members differ");
        let objects = difference(|state| state.objects.users.extend([("u".to_owned(), Vec::new())]));
        assert_eq!(objects.unwrap(), "the leases, users or roles differ");
        assert_eq!(difference(|state| state.alarms = 1).unwrap(), "the alarms differ");
        assert_eq!(difference(|state| state.cluster_version = "3.7.0".into()).unwrap(), "the cluster versions differ");
    }

    #[test]
    fn different_hashes_are_detected() {
        let is_equal = |second| compare_hashes(&[("m1".to_owned(), (7, 3)), ("m2".to_owned(), second)].into()).is_ok();
        assert!(is_equal((7, 3)));
        assert!(!is_equal((8, 3)));
        assert!(!is_equal((7, 4)));
    }
}
