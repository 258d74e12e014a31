//! Membership changes during faults. A plan is a sequence of operator steps, and one plan runs at a time.
//!
//! Plans run as tasks, because their requests wait for a leader. Actions on processes are queued for the thread that
//! injects faults. A plan reads the member list before each request, and retries until the change appears there.

use crate::endpoints::{PEER_PORTS, peer_url};
use proto::etcdserverpb::{Member, MemberListRequest};
use quorate_client::Client;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// A plan is abandoned after this. The round then reports the unfinished change.
const PLAN_TIMEOUT: Duration = Duration::from_secs(180);

/// A step of a plan that acts on the process of the node with this number.
pub enum Action {
    /// Kills the process and deletes its data.
    LoseData(usize),
    /// Starts the process with this `--initial-cluster`.
    Join(usize, String),
    /// Marks the join as finished, so that a later exit is unexpected.
    EndJoin(usize),
}

/// A message from a plan.
enum Event {
    /// An action, and the channel that reports its completion.
    Action(Action, oneshot::Sender<()>),
    PlanFinished,
}

/// The pending plans and their queued actions.
pub struct Membership {
    members: usize,
    events: mpsc::UnboundedReceiver<Event>,
    sender: mpsc::UnboundedSender<Event>,
    /// Held by the running plan.
    turn: Arc<Mutex<()>>,
    plans: u32,
}

/// Carries out one plan.
pub struct Operator {
    members: usize,
    client: Client,
    events: mpsc::UnboundedSender<Event>,
}

impl Membership {
    /// Creates the state for a cluster of this size.
    pub fn new(members: usize) -> Membership {
        let (sender, events) = mpsc::unbounded_channel();
        Membership { members, events, sender, turn: Arc::default(), plans: 0 }
    }

    /// Whether a plan is running or queued. If so, processes may be down or members missing.
    pub fn is_changing(&self) -> bool {
        self.plans > 0
    }

    /// The next queued action, and the channel that reports its completion.
    pub fn next(&mut self) -> Option<(Action, oneshot::Sender<()>)> {
        loop {
            match self.events.try_recv().ok()? {
                Event::Action(action, done) => return Some((action, done)),
                Event::PlanFinished => self.plans -= 1,
            }
        }
    }

    /// An operator whose requests go to these members.
    pub fn operator(&self, endpoints: &[usize]) -> Operator {
        let client =
            crate::endpoints::client(endpoints, self.members, REQUEST_TIMEOUT).expect("members have endpoints");
        Operator { members: self.members, client, events: self.sender.clone() }
    }

    /// Runs a plan after the earlier ones.
    pub fn add_plan(&mut self, runtime: &tokio::runtime::Handle, plan: impl Future<Output = ()> + Send + 'static) {
        self.plans += 1;
        let (sender, turn) = (self.sender.clone(), self.turn.clone());
        runtime.spawn(async move {
            let _turn = turn.lock().await;
            if tokio::time::timeout(PLAN_TIMEOUT, plan).await.is_ok() {
                // The receiver is dropped only at the end of the round.
                let _ = sender.send(Event::PlanFinished);
            }
        });
    }
}

impl Operator {
    /// Queues an action and waits until it has run.
    pub async fn perform(&self, action: Action) {
        let (done, is_done) = oneshot::channel();
        let _ = self.events.send(Event::Action(action, done));
        // An error means that the round is over.
        let _ = is_done.await;
    }

    /// Waits until the cluster has a leader.
    pub async fn wait_for_leader(&self) {
        self.list(0).await;
    }

    /// Removes a node from the cluster.
    pub async fn remove(&self, node: usize) {
        while let (_, Some(member)) = self.list(node).await {
            // Here and below, the next member list shows whether the request succeeded.
            pause_if_failed(self.client.member_remove(member.id).await).await;
        }
    }

    /// Adds a node as a learner. Returns the value of `--initial-cluster` with which it joins.
    pub async fn add(&self, node: usize) -> String {
        let url = peer_url(node, self.members, PEER_PORTS[0]);
        loop {
            let (listed, member) = self.list(node).await;
            if member.is_some() {
                return initial_cluster(&listed, self.members);
            }
            pause_if_failed(self.client.member_add_as_learner(vec![url.clone()]).await).await;
        }
    }

    /// Promotes a learner as soon as it has caught up.
    pub async fn promote(&self, node: usize) {
        while let (_, Some(member)) = self.list(node).await
            && member.is_learner
        {
            pause_if_failed(self.client.member_promote(member.id).await).await;
        }
    }

    /// Switches a node's peer URL to its other port.
    pub async fn move_port(&self, node: usize) {
        let (_, Some(old)) = self.list(node).await else { return };
        let [one, other] = PEER_PORTS.map(|port| peer_url(node, self.members, port));
        let new = vec![if old.peer_urls.contains(&one) { other } else { one }];
        loop {
            pause_if_failed(self.client.member_update(old.id, new.clone()).await).await;
            if self.list(node).await.1.is_none_or(|member| member.peer_urls == new) {
                return;
            }
        }
    }

    /// Retries until it gets the member list. Returns the list and this node's entry.
    async fn list(&self, node: usize) -> (Vec<Member>, Option<Member>) {
        loop {
            if let Ok(response) = self.client.member_list(MemberListRequest { linearizable: true }).await {
                let found = response.members.iter().find(|member| is_node(member, node, self.members)).cloned();
                return (response.members, found);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Keeps a refused request from being repeated in a busy loop.
async fn pause_if_failed<T>(result: quorate_client::Result<T>) {
    if result.is_err() {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Whether a member of the list is this node, whatever its port.
fn is_node(member: &Member, node: usize, members: usize) -> bool {
    let urls = PEER_PORTS.map(|port| peer_url(node, members, port));
    member.peer_urls.iter().any(|url| urls.contains(url))
}

/// The value of `--initial-cluster`. The list has no names for members that have not started.
fn initial_cluster(listed: &[Member], members: usize) -> String {
    let pair = |node: usize| {
        let member = listed.iter().find(|member| is_node(member, node, members))?;
        Some(format!("m{}={}", node + 1, member.peer_urls.join(",")))
    };
    (0..=members).filter_map(pair).collect::<Vec<_>>().join(",")
}

/// Describes the list unless it has exactly one correctly named voter per node.
pub fn differs(listed: &[Member], members: usize) -> Option<String> {
    let is_listed = |node: usize| {
        let mut found = listed.iter().filter(|member| is_node(member, node, members));
        let is_voter = |member: &Member| !member.is_learner && member.name == format!("m{}", node + 1);
        found.next().is_some_and(is_voter) && found.next().is_none()
    };
    let is_planned = listed.len() == members && (0..members).all(is_listed);
    (!is_planned).then(|| format!("the cluster should have {members} voters, but has {listed:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, node: usize, port: u16) -> Member {
        Member { name: name.to_owned(), peer_urls: vec![peer_url(node, 3, port)], ..Member::default() }
    }

    #[test]
    fn planned_members_match_on_either_port() {
        let all = [member("m1", 0, 2380), member("m2", 1, 2381), member("m3", 2, 2380)];
        assert_eq!(differs(&all, 3), None);
        assert!(differs(&all[..2], 3).is_some(), "one is missing");
        let learner = Member { is_learner: true, ..all[2].clone() };
        assert!(differs(&[all[0].clone(), all[1].clone(), learner], 3).is_some(), "one does not vote");
        let twice = [all[0].clone(), all[1].clone(), all[1].clone()];
        assert!(differs(&twice, 3).is_some(), "one is listed twice");
        let more = [&all[..], &[member("m4", 3, 2380)]].concat();
        assert!(differs(&more, 3).is_some(), "one was not removed");
    }

    #[test]
    fn initial_cluster_names_unstarted_members() {
        let listed = [member("m1", 0, 2381), member("", 1, 2380)];
        let flag = initial_cluster(&listed, 3);
        assert_eq!(flag, "m1=http://10.77.0.1:2381,m2=http://10.77.0.2:2380");
    }
}
