//! Relays in front of the peer ports, which delay, hold back or reset connections.

use std::time::Duration;
use testkit::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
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
        let (port, rule) = (cluster.ports.port((2 * count + number) as u16), rule.subscribe());
        member.flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{port}")]);
        let listener = TcpListener::bind(("127.0.0.1", member.peer_port)).await.expect("a reserved port");
        tokio::spawn(async move {
            while let Ok((from, _)) = listener.accept().await {
                tokio::spawn(relay(from, number, port, rule.clone()));
            }
        });
    }
    cluster.start_all();
    cluster.make_leader(0).await;
    (cluster, rule)
}

async fn relay(mut from: TcpStream, number: usize, port: u16, mut rule: watch::Receiver<Rule>) -> std::io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    let length = from.peek(&mut buffer).await?;
    let head = String::from_utf8_lossy(&buffer[..length]).to_lowercase();
    if rule.borrow()(number, &head) == Fault::Reset {
        return Ok(());
    }
    let mut to = TcpStream::connect(("127.0.0.1", port)).await?;
    let ((mut requests, mut back), (mut responses, mut forth)) = (from.split(), to.split());
    let respond = async {
        loop {
            let fault = rule.borrow_and_update()(number, &head);
            let length = tokio::select! {
                () = std::future::ready(()), if fault == Fault::Reset => 0,
                length = responses.read(&mut buffer), if fault != Fault::Stall && fault != Fault::Reset => length?,
                changed = rule.changed() => if changed.is_ok() { continue } else { 0 },
            };
            if length == 0 {
                return Ok(());
            }
            if fault == Fault::Delay {
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
            back.write_all(&buffer[..length]).await?;
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut requests, &mut forth) => copied.map(drop),
        ended = respond => ended,
    }
}

/// The header with which a member opens its streams.
pub async fn sender(cluster: &Cluster, number: usize) -> String {
    format!("x-server-from: {:x}\r", cluster.id(number).await)
}
