//! TCP proxies in front of the peer ports. They run in this process, at the address of the clients.

use crate::effect::EffectCounter;
use crate::endpoints::{PEER_PORTS, peer_url};
use crate::member::Member;
use crate::network::address;
use crate::rows::MEMBERS;
use std::io;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

const PORTS: [u16; MEMBERS] = [3380, 3381, 3382];
const RESTARTS: usize = 7;
const DOWNTIME: Duration = Duration::from_millis(300);
const UPTIME: Duration = Duration::from_millis(1700);

/// One proxy for each member.
#[derive(Default)]
pub struct Proxies {
    tasks: JoinSet<io::Result<()>>,
    connections: EffectCounter,
}

impl Proxies {
    /// Starts the proxies, and makes the members advertise them.
    pub async fn attach(&mut self, members: &mut [Member]) -> io::Result<()> {
        let url = |member: &Member| peer_url(MEMBERS, MEMBERS, PORTS[member.number]);
        let pairs: Vec<_> =
            members.iter().map(|member| format!("{}={}", member.value("--name"), url(member))).collect();
        for member in members {
            member.set("--initial-advertise-peer-urls", &url(member));
            member.set("--initial-cluster", &pairs.join(","));
        }
        self.start().await
    }

    /// Closes all ports and connections several times. Returns whether members connected again each time.
    pub async fn restart_repeatedly(&mut self) -> io::Result<bool> {
        let mut had_effect = true;
        for _ in 0..RESTARTS {
            self.tasks.shutdown().await;
            let before = self.connections.count();
            sleep(DOWNTIME).await;
            self.start().await?;
            sleep(UPTIME).await;
            had_effect &= self.connections.count() > before;
        }
        Ok(had_effect)
    }

    async fn start(&mut self) -> io::Result<()> {
        for (number, port) in PORTS.into_iter().enumerate() {
            let listener = TcpListener::bind((address(MEMBERS, MEMBERS), port)).await?;
            self.tasks.spawn(serve(listener, number, self.connections.clone()));
        }
        Ok(())
    }
}

async fn serve(listener: TcpListener, member: usize, connections: EffectCounter) -> io::Result<()> {
    let mut tasks = JoinSet::new();
    loop {
        let (mut inbound, _) = listener.accept().await?;
        connections.add(1);
        tasks.spawn(async move {
            let mut outbound = TcpStream::connect((address(member, MEMBERS), PEER_PORTS[0])).await?;
            inbound.set_nodelay(true)?;
            outbound.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut inbound, &mut outbound).await
        });
    }
}
