//! TCP proxies in front of the peer ports. They run in this process, at the address of the clients.

use crate::endpoints::{PEER_PORTS, peer_url};
use crate::member::Member;
use crate::network::address;
use crate::rows::MEMBERS;
use std::io;
use std::time::Duration;
use testkit::relay::{Connection, Relay};
use tokio::time::sleep;

const PORTS: [u16; MEMBERS] = [3380, 3381, 3382];
const RESTARTS: usize = 7;
const DOWNTIME: Duration = Duration::from_millis(300);
const UPTIME: Duration = Duration::from_millis(1700);

/// One proxy for each member.
#[derive(Default)]
pub struct Proxies(Vec<Relay>);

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
            for relay in self.0.drain(..) {
                relay.stop().await;
            }
            sleep(DOWNTIME).await;
            self.start().await?;
            sleep(UPTIME).await;
            had_effect &= self.0.iter().any(|relay| relay.accepted() > 0);
        }
        Ok(had_effect)
    }

    async fn start(&mut self) -> io::Result<()> {
        for (number, port) in PORTS.into_iter().enumerate() {
            let own = (address(MEMBERS, MEMBERS), port).into();
            let member = (address(number, MEMBERS), PEER_PORTS[0]).into();
            self.0.push(Relay::between(own, member, Connection::forward).await?);
        }
        Ok(())
    }
}
