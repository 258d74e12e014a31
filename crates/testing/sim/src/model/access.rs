//! The model of permission checks. It searches the roles for every decision and caches nothing.

use super::accounts::{Accounts, ROOT, require};
use super::span::covers;
use bytes::Bytes;
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest, TxnRequest};
use proto::mvccpb::KeyValue;
use std::collections::BTreeMap;
use store::Refusal;

/// A request that a member permits or refuses from its View, without an entry in the log.
#[derive(Clone, Debug)]
pub enum LocalRequest {
    /// A range or a watch, with key and range end.
    Read(Bytes, Bytes),
    /// The renewal of a lease.
    Renew(i64),
    /// The keys of a lease.
    LeaseKeys(i64),
    /// The list of leases.
    ListLeases,
    /// A request that only administrators may send.
    Maintenance,
}

/// Whether a user may keep watching a range. The auth revision of the user's token no longer matters.
pub fn may_keep_watching(accounts: &Accounts, user: &str, read: &LocalRequest) -> bool {
    Access { accounts, keys: &BTreeMap::new(), user, revision: accounts.revision }.local(read).is_ok()
}

/// One caller in one state of the model.
pub(super) struct Access<'a> {
    pub accounts: &'a Accounts,
    pub keys: &'a BTreeMap<Vec<u8>, KeyValue>,
    pub user: &'a str,
    pub revision: u64,
}

impl Access<'_> {
    /// Decides about a committed request.
    pub fn entry(&self, request: &InternalRaftRequest) -> Result<(), Refusal> {
        use InternalRaftRequest as R;
        match request {
            _ if !self.accounts.enabled => Ok(()),
            R { put: Some(put), .. } => self.put(put),
            R { delete_range: Some(delete), .. } => self.delete(delete),
            R { txn: Some(txn), .. } => self.txn(txn),
            R { lease_revoke: Some(revoke), .. } => self.leases(Type::Write, |lease| lease == revoke.id),
            R { auth_user_get: Some(get), .. } if get.name == self.user => Ok(()),
            R { auth_role_get: Some(get), .. } if self.accounts.has_role(self.user, &get.role) => Ok(()),
            // etcd checks these only before it proposes them, if at all.
            R { compaction: Some(_), .. }
            | R { lease_grant: Some(_), .. }
            | R { lease_checkpoint: Some(_), .. }
            | R { auth_status: Some(_), .. }
            | R { authenticate: Some(_), .. } => Ok(()),
            _ => self.admin(),
        }
    }

    /// Decides about a request without an entry.
    pub fn local(&self, request: &LocalRequest) -> Result<(), Refusal> {
        match request {
            _ if !self.accounts.enabled => Ok(()),
            _ if self.user.is_empty() => Err(Refusal::UserEmpty),
            LocalRequest::Read(key, end) => self.range(Type::Read, key, end),
            LocalRequest::Renew(id) => self.leases(Type::Write, |lease| lease == *id),
            LocalRequest::LeaseKeys(id) => self.leases(Type::Read, |lease| lease == *id),
            LocalRequest::ListLeases => self.leases(Type::Read, |_| true),
            LocalRequest::Maintenance => self.admin(),
        }
    }

    /// As in etcd, the auth revision does not matter here.
    fn admin(&self) -> Result<(), Refusal> {
        require(!self.user.is_empty(), Refusal::UserEmpty)?;
        require(self.accounts.users.contains_key(self.user), Refusal::UserNotFound)?;
        require(self.accounts.has_role(self.user, ROOT), Refusal::PermissionDenied)
    }

    fn put(&self, put: &PutRequest) -> Result<(), Refusal> {
        self.range(Type::Write, &put.key, b"")?;
        self.leases(Type::Write, |lease| lease == put.lease)?;
        if put.prev_kv { self.range(Type::Read, &put.key, b"") } else { Ok(()) }
    }

    fn delete(&self, delete: &DeleteRangeRequest) -> Result<(), Refusal> {
        self.range(Type::Write, &delete.key, &delete.range_end)?;
        if delete.prev_kv { self.range(Type::Read, &delete.key, &delete.range_end) } else { Ok(()) }
    }

    fn txn(&self, txn: &TxnRequest) -> Result<(), Refusal> {
        txn.compare.iter().try_for_each(|compare| self.range(Type::Read, &compare.key, &compare.range_end))?;
        txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request).try_for_each(|request| match request {
            Request::RequestRange(range) => self.range(Type::Read, &range.key, &range.range_end),
            Request::RequestPut(put) => self.put(put),
            Request::RequestDeleteRange(delete) => self.delete(delete),
            Request::RequestTxn(nested) => self.txn(nested),
        })
    }

    /// Checks every key that is attached to one of the selected leases.
    fn leases(&self, kind: Type, is_selected: impl Fn(i64) -> bool) -> Result<(), Refusal> {
        let mut attached = self.keys.values().filter(|kv| kv.lease != 0 && is_selected(kv.lease));
        self.admin().or_else(|_| attached.try_for_each(|kv| self.range(kind, &kv.key, b"")))
    }

    fn range(&self, kind: Type, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        require(self.revision != 0, Refusal::UserEmpty)?;
        require(self.revision >= self.accounts.revision, Refusal::AuthOldRevision)?;
        let roles = &self.accounts.users.get(self.user).ok_or(Refusal::PermissionDenied)?.roles;
        if roles.contains(ROOT) {
            return Ok(());
        }
        let held = roles.iter().flat_map(|role| &self.accounts.roles[role]);
        let held: Vec<&Permission> = held.filter(|held| [kind, Type::Readwrite].contains(&held.perm_type())).collect();
        let is_permitted = |key: &[u8]| held.iter().any(|held| covers(&held.key, &held.range_end, key));
        // The first forbidden key of a range is its first key, or directly follows a permission.
        let mut boundaries = held.iter().filter_map(|held| key_after(held)).filter(|after| covers(key, end, after));
        require(is_permitted(key) && boundaries.all(|after| is_permitted(&after)), Refusal::PermissionDenied)
    }
}

/// The first key above a permission, if there is one.
fn key_after(permission: &Permission) -> Option<Vec<u8>> {
    match &permission.range_end[..] {
        b"" => Some([&permission.key[..], b"\0"].concat()),
        b"\0" => None,
        end => Some(end.to_vec()),
    }
}
