//! The user on whose behalf a lock or an election takes its steps.
//!
//! A call may wait for longer than its token lives. The token is checked when the call begins, and each step is checked
//! against the user's permissions at that time.

use super::audited;
use super::gate::Permit;
use fair::Flow;
use futures_util::FutureExt;
use node::access::lasting;
use node::{Error, Handle, Origin, Response, View};
use proto::etcdserverpb::InternalRaftRequest;
use store::Reply;
use store::auth::{Caller, Operation, ROOT};
use telemetry::audit::Entry;

/// A user at this member.
#[derive(Clone)]
pub(super) struct Actor {
    pub(super) handle: Handle,
    pub(super) caller: Caller,
    pub(super) flow: Flow,
    /// Whether each proposal waits for a turn.
    pub(super) is_scheduled: bool,
    /// The call in the audit log. Each proposal gets a line of its own.
    pub(super) audit: Option<Entry>,
}

impl Actor {
    pub(super) fn new(permit: &Permit<'_>) -> Actor {
        Actor {
            handle: permit.handle().clone(),
            caller: permit.lasting_caller(),
            flow: permit.flow().clone(),
            is_scheduled: true,
            audit: audited::current(permit.handle()),
        }
    }

    /// The member itself. It removes what a failed call has created, because the user may have lost the permission.
    /// A removal waits for no turn, because the client may meanwhile acquire the same key again.
    pub(super) fn as_member(&self) -> Actor {
        Actor { caller: lasting(ROOT), is_scheduled: false, ..self.clone() }
    }

    /// The current View, if it allows the operation.
    pub(super) fn view(&self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle.view();
        view.may(&self.caller, operation).inspect_err(|refusal| {
            self.audit.iter().for_each(|entry| audited::refused(entry, operation, refusal.message()));
        })?;
        Ok(view)
    }

    /// Proposes a command in the user's name.
    pub(super) fn propose(&self, command: InternalRaftRequest) -> impl Future<Output = Result<Reply, Error>> + Send {
        match self.audit.as_ref().map(|call| audited::step(call, &self.handle, &command)) {
            None => self.submit(command).left_future(),
            Some(step) => Box::pin(audited::proposal(step, self.submit(command))).right_future(),
        }
    }

    fn submit(&self, mut command: InternalRaftRequest) -> impl Future<Output = Result<Reply, Error>> + Send {
        if self.is_scheduled {
            return self
                .handle
                .propose_as(Origin { caller: &self.caller, flow: &self.flow }, command, Response::Short)
                .left_future();
        }
        command.header = Some(self.caller.header());
        Box::pin(self.handle.propose(command)).right_future()
    }
}
