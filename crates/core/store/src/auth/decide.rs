//! Decides whether a caller may perform an operation. Reads and applied entries use the same function.

use std::collections::BTreeSet;

use proto::authpb::User;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};

use super::caller::{CallerRef, ROOT};
use super::coverage::{Access, Bound};
use super::reversed::Trees;
use super::state::{Auth, has_role};
use crate::ids::LeaseId;
use crate::lease::{Lease, Leases};
use crate::refusal::Refusal;

/// What a request needs permission for.
#[derive(Clone, Copy)]
pub enum Operation<'a> {
    /// Needs nothing.
    Open,
    /// Needs a caller, who does not have to be a known user.
    Authenticated,
    /// Needs the role `root`.
    Admin,
    /// A range or a watch.
    Read {
        /// The key, or the start of the range. Only the role `root` covers the empty key.
        key: &'a [u8],
        /// The end of the range, as on the wire.
        range_end: &'a [u8],
    },
    /// Writes the key and all keys of the lease. With `prev_kv` it also reads the key.
    Put(&'a PutRequest),
    /// Writes the range. With `prev_kv` it also reads it.
    DeleteRange(&'a DeleteRangeRequest),
    /// Reads the keys of all compares, and performs the operations of both branches, at every depth.
    Txn(&'a TxnRequest),
    /// Revoking writes all keys of the lease. Without keys, not even a caller is needed.
    WriteLease(LeaseId),
    /// Needs the same as revoking.
    RenewLease(LeaseId),
    /// Reads all keys of the lease. Without keys, not even a caller is needed.
    ReadLease(LeaseId),
    /// Needs a caller, and reads the keys of all leases.
    ListLeases,
    /// Needs the role `root`, or to be this user.
    GetUser(&'a str),
    /// Needs the role `root`, or this role.
    GetRole(&'a str),
}

/// Permits everything while authentication is disabled.
#[inline]
pub(crate) fn may(
    auth: &Auth,
    leases: &Leases,
    caller: CallerRef<'_>,
    operation: Operation<'_>,
) -> Result<(), Refusal> {
    if !auth.is_enabled() {
        return Ok(());
    }
    let user = auth.user_by_bytes(caller.user);
    Check { auth, leases, caller, user, trees: Trees::default(), checked_leases: BTreeSet::new() }.operation(operation)
}

impl Auth {
    /// Whether a user may read a range in this state, however long ago the user was identified. For open watches.
    pub fn may_keep_reading(&self, user: &str, key: &[u8], range_end: &[u8]) -> bool {
        let caller = CallerRef { user: user.as_bytes(), revision: self.revision() };
        may(self, &Leases::default(), caller, Operation::Read { key, range_end }).is_ok()
    }
}

/// The state of one decision.
struct Check<'a> {
    auth: &'a Auth,
    leases: &'a Leases,
    caller: CallerRef<'a>,
    user: Option<&'a User>,
    trees: Trees,
    /// Many puts of a txn may name the same lease. Its keys are checked only once.
    checked_leases: BTreeSet<LeaseId>,
}

impl Check<'_> {
    fn operation(&mut self, operation: Operation<'_>) -> Result<(), Refusal> {
        match operation {
            Operation::Open => Ok(()),
            Operation::Authenticated => self.authenticated(),
            Operation::Read { key, range_end } => self.keys(Access::Read, key, range_end),
            Operation::Put(request) => self.put(request),
            Operation::DeleteRange(request) => self.delete_range(request),
            Operation::Txn(request) => self.txn(request),
            Operation::WriteLease(id) | Operation::RenewLease(id) => self.attached(Access::Write, self.leases.get(id)),
            Operation::ReadLease(id) => self.attached(Access::Read, self.leases.get(id)),
            Operation::ListLeases => {
                self.authenticated()?;
                self.attached(Access::Read, self.leases.iter().map(|(_, lease)| lease))
            }
            Operation::GetUser(name) if name.as_bytes() == self.caller.user => Ok(()),
            Operation::GetRole(name) if self.user.is_some_and(|user| has_role(user, name)) => Ok(()),
            Operation::Admin | Operation::GetUser(_) | Operation::GetRole(_) => self.admin(),
        }
    }

    fn authenticated(&self) -> Result<(), Refusal> {
        if self.caller == CallerRef::default() { Err(Refusal::UserEmpty) } else { Ok(()) }
    }

    /// Ignores the caller's revision, as etcd does.
    fn admin(&self) -> Result<(), Refusal> {
        match self.user {
            None if self.caller.user.is_empty() => Err(Refusal::UserEmpty),
            None => Err(Refusal::UserNotFound),
            Some(user) if has_role(user, ROOT) => Ok(()),
            Some(_) => Err(Refusal::PermissionDenied),
        }
    }

    fn keys(&mut self, access: Access, key: &[u8], range_end: &[u8]) -> Result<(), Refusal> {
        if self.caller.revision == 0 {
            return Err(Refusal::UserEmpty);
        }
        if self.caller.revision < self.auth.revision() {
            return Err(Refusal::AuthOldRevision);
        }
        match self.user {
            Some(user) if self.auth.grants(user, &mut self.trees, access, key, range_end) => Ok(()),
            _ => Err(Refusal::PermissionDenied),
        }
    }

    fn attached<'a>(&mut self, access: Access, leases: impl IntoIterator<Item = &'a Lease>) -> Result<(), Refusal> {
        if self.admin().is_ok() {
            return Ok(());
        }
        for lease in leases {
            let Some((mut key, last)) = lease.key_bounds() else { continue };
            self.keys(access, last, &[])?;
            // Each step skips all keys that one permission covers.
            while key < last {
                let reach = self.user.and_then(|user| self.auth.reach(user, access, key));
                key = match reach.ok_or(Refusal::PermissionDenied)? {
                    Bound::Key(end) if end < last => lease.keys_from(end.clone()).next().unwrap_or(last),
                    _ => last,
                };
            }
        }
        Ok(())
    }

    fn put(&mut self, request: &PutRequest) -> Result<(), Refusal> {
        self.keys(Access::Write, &request.key, &[])?;
        if let Some(lease) = self.leases.get(request.lease)
            && self.checked_leases.insert(request.lease)
        {
            self.attached(Access::Write, [lease])?;
        }
        if request.prev_kv { self.keys(Access::Read, &request.key, &[]) } else { Ok(()) }
    }

    fn delete_range(&mut self, request: &DeleteRangeRequest) -> Result<(), Refusal> {
        self.keys(Access::Write, &request.key, &request.range_end)?;
        if request.prev_kv { self.keys(Access::Read, &request.key, &request.range_end) } else { Ok(()) }
    }

    /// Decoding has limited the depth to [`crate::nested::DEPTH_MAX`].
    fn txn(&mut self, request: &TxnRequest) -> Result<(), Refusal> {
        for compare in &request.compare {
            self.keys(Access::Read, &compare.key, &compare.range_end)?;
        }
        for operation in request.success.iter().chain(&request.failure) {
            match &operation.request {
                Some(Request::RequestRange(range)) => self.keys(Access::Read, &range.key, &range.range_end)?,
                Some(Request::RequestPut(put)) => self.put(put)?,
                Some(Request::RequestDeleteRange(delete)) => self.delete_range(delete)?,
                Some(Request::RequestTxn(txn)) => self.txn(txn)?,
                None => {}
            }
        }
        Ok(())
    }
}
