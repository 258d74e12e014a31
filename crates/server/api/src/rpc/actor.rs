//! The user on whose behalf a lock or an election takes its steps.
//!
//! A call may wait for longer than its token lives. The token is checked when the call begins, and each step is checked
//! against the user's permissions at that time.

use super::gate::Permit;
use node::access::lasting;
use node::{Error, Handle, View};
use proto::etcdserverpb::InternalRaftRequest;
use store::Reply;
use store::auth::{Caller, Operation, ROOT};

/// A user at this member.
pub(super) struct Actor {
    pub(super) handle: Handle,
    pub(super) caller: Caller,
}

impl Actor {
    pub(super) fn new(permit: &Permit<'_>) -> Actor {
        Actor { handle: permit.handle().clone(), caller: permit.lasting_caller() }
    }

    /// The member itself. It removes what a failed call has created, because the user may have lost the permission.
    pub(super) fn member(handle: &Handle) -> Actor {
        Actor { handle: handle.clone(), caller: lasting(ROOT) }
    }

    /// The current View, if it allows the operation.
    pub(super) fn view(&self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle.view();
        view.may(&self.caller, operation)?;
        Ok(view)
    }

    /// Proposes a command in the user's name.
    pub(super) fn propose(&self, command: InternalRaftRequest) -> impl Future<Output = Result<Reply, Error>> + Send {
        self.handle.propose_as(&self.caller, command)
    }
}
