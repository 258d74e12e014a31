//! The user on whose behalf a lock or an election takes its steps.
//!
//! A call may wait for longer than its token lives. The token is checked when the call begins, and each step is checked
//! against the user's permissions at that time.

use super::gate::Permit;
use fair::Flow;
use futures_util::FutureExt;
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
    /// Whether each proposal waits for a turn.
    pub(super) is_scheduled: bool,
}

impl Actor {
    pub(super) fn new(permit: &Permit<'_>) -> Actor {
        Actor {
            handle: permit.handle().clone(),
            caller: permit.lasting_caller(),
            flow: permit.flow().clone(),
            is_scheduled: true,
        }
    }

    /// The member itself. It removes what a failed call has created, because the user may have lost the permission.
    /// A removal waits for no turn, because the client may meanwhile acquire the same key again.
    pub(super) fn as_member(&self) -> Actor {
        Actor { handle: self.handle.clone(), caller: lasting(ROOT), flow: self.flow.clone(), is_scheduled: false }
    }

    /// The current View, if it allows the operation.
    pub(super) fn view(&self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle.view();
        view.may(&self.caller, operation)?;
        Ok(view)
    }

    /// Proposes a command in the user's name.
    pub(super) fn propose(
        &self,
        mut command: InternalRaftRequest,
    ) -> impl Future<Output = Result<Reply, Error>> + Send {
        if self.is_scheduled {
            return self.handle.propose_as(Origin { caller: &self.caller, flow: &self.flow }, command, 0).left_future();
        }
        command.header = Some(self.caller.header());
        Box::pin(self.handle.propose(command)).right_future()
    }
}
