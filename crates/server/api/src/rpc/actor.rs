//! The user on whose behalf a lock or an election takes its steps.
//!
//! A call may wait for longer than its token lives. The token is checked when the call begins, and each step is checked
//! against the user's permissions at that time.

use super::gate::Permit;
use fair::Flow;
use node::access::lasting;
use node::{Error, Handle, Origin, View};
use proto::etcdserverpb::InternalRaftRequest;
use store::Reply;
use store::auth::{Caller, Operation, ROOT};

/// A user at this member.
pub(super) struct Actor {
    pub(super) handle: Handle,
    pub(super) caller: Caller,
    pub(super) flow: Flow,
}

impl Actor {
    pub(super) fn new(permit: &Permit<'_>) -> Actor {
        Actor { handle: permit.handle().clone(), caller: permit.lasting_caller(), flow: permit.flow().clone() }
    }

    /// The member itself. It removes what a failed call has created, because the user may have lost the permission.
    pub(super) fn as_member(&self) -> Actor {
        Actor { handle: self.handle.clone(), caller: lasting(ROOT), flow: self.flow.clone() }
    }

    /// The current View, if it allows the operation.
    pub(super) fn view(&self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle.view();
        view.may(&self.caller, operation)?;
        Ok(view)
    }

    /// Proposes a command in the user's name.
    pub(super) fn propose(&self, command: InternalRaftRequest) -> impl Future<Output = Result<Reply, Error>> + Send {
        self.handle.propose_as(Origin { caller: &self.caller, flow: &self.flow }, command, 0)
    }
}
