//! Relays in front of the peer ports, which delay, hold back or reset connections.

use std::time::Duration;
use testkit::Cluster;
use testkit::relay::{Connection, PASS, Piece, Relay, unchanged};
use tokio::sync::watch;

/// What happens to a connection between members.
#[derive(Clone, Copy, PartialEq)]
pub enum Fault {
    None,
    Delay,
    /// Responses are held back.
    Stall,
    Reset,
}

/// Chooses the fault from the member that is dialled, and the first bytes of the connection.
pub type Rule = Box<dyn Fn(usize, &str) -> Fault + Send + Sync>;

/// Starts the members with the leader m1, whose peer ports are behind relays.
pub async fn behind_relays(mut cluster: Cluster) -> (Cluster, watch::Sender<Rule>) {
    let rule = watch::Sender::<Rule>::new(Box::new(|_, _| Fault::None));
    let count = cluster.members.len();
    for (number, member) in cluster.members.iter_mut().enumerate() {
        let hidden = cluster.ports.port((2 * count + number) as u16);
        let rule = rule.subscribe();
        Relay::before_peer(member, hidden, move |connection| relay(connection, number, rule.clone())).await;
    }
    cluster.start_all();
    cluster.make_leader(0).await;
    (cluster, rule)
}

async fn relay(mut connection: Connection, number: usize, mut rule: watch::Receiver<Rule>) -> std::io::Result<()> {
    let head = connection.head().await?;
    let fault = rule.borrow_and_update()(number, &head);
    let (faults, mut changes) = watch::channel(fault);

    let reset = async {
        while *faults.borrow() != Fault::Reset && rule.changed().await.is_ok() {
            faults.send_replace(rule.borrow_and_update()(number, &head));
        }
    };
    let respond = async move |_: &mut Piece| {
        if changes.wait_for(|fault| *fault != Fault::Stall).await.is_ok_and(|fault| *fault == Fault::Delay) {
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        PASS
    };
    tokio::select! {
        biased;
        () = reset => Ok(()),
        forwarded = connection.filter(unchanged, respond) => forwarded,
    }
}

/// The header with which a member opens its streams.
pub async fn sender(cluster: &Cluster, number: usize) -> String {
    format!("x-server-from: {:x}\r", cluster.id(number).await)
}
