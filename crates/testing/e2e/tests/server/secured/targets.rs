//! Two members: one that listens on one URL for each purpose, and one that listens on several.

use std::path::PathBuf;
use testkit::certificates::Certificates;
use testkit::{Member, Ports, Scratch, our_program};

/// What a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Clients,
    Metrics,
    Members,
}

/// A port with TLS.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    pub purpose: Purpose,
    pub port: u16,
    /// Its member's number.
    pub member: usize,
}

impl Target {
    /// A path for which the port returns status 200.
    pub fn path(self) -> &'static str {
        if self.purpose == Purpose::Members { "/version" } else { "/health" }
    }
}

pub struct Members {
    pub members: Vec<Member>,
    pub targets: Vec<Target>,
    /// A port for clients without TLS.
    pub plain: u16,
    pub certificates: Certificates,
    _ports: Ports,
    _directory: Scratch,
}

impl Members {
    /// Starts both members, with client certificates required.
    pub async fn start(title: &str) -> Members {
        let ports = Ports::reserve();
        let directory = Scratch::new(title);
        let certificates = Certificates::make(&directory);
        let mut next = 0..;
        let mut port = || ports.port(next.next().expect("the range is unbounded"));
        let one = Member::new("one", our_program(), &directory, port(), port());
        let several = Member::new("several", our_program(), &directory, port(), port());
        let mut members = vec![one, several];
        let mut targets = Vec::new();
        let plain = port();
        for (number, member) in members.iter_mut().enumerate() {
            let more = usize::from(number == 1);
            let mut urls = |purpose, first: Option<u16>| {
                let all: Vec<u16> =
                    first.into_iter().chain((0..more + usize::from(first.is_none())).map(|_| port())).collect();
                targets.extend(all.iter().map(|&port| Target { purpose, port, member: number }));
                all.iter().map(|port| format!("https://127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
            };
            let clients = urls(Purpose::Clients, Some(member.client_port));
            let peers = urls(Purpose::Members, Some(member.peer_port));
            let metrics = urls(Purpose::Metrics, None);
            let listens = if more == 1 { format!("{clients},http://127.0.0.1:{plain}") } else { clients.clone() };
            let data = member.data.display().to_string();
            member.flags(&["--name", &member.name.clone(), "--data-dir", &data]);
            member.flags(&["--listen-client-urls", &listens, "--advertise-client-urls", &clients]);
            member.flags(&["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
            member.flags(&["--listen-metrics-urls", &metrics]);
            let pairs: Vec<String> = peers.split(',').map(|url| format!("{}={url}", member.name)).collect();
            member.flags(&["--initial-cluster", &pairs.join(",")]);
            secure(member, &certificates);
            member.disable_syncs();
            member.start();
            member.logged("ready to serve").await;
        }
        Members { members, targets, plain, certificates, _ports: ports, _directory: directory }
    }
}

fn secure(member: &mut Member, certificates: &Certificates) {
    let text = |path: &PathBuf| path.display().to_string();
    let (certificate, key) = (text(&certificates.member.certificate), text(&certificates.member.key));
    let (authority, revoked) = (text(&certificates.authority), text(&certificates.revoked));
    member.flags(&["--cert-file", &certificate, "--key-file", &key, "--trusted-ca-file", &authority]);
    member.flags(&["--client-cert-auth", "--client-crl-file", &revoked]);
    member.flags(&["--client-cert-allowed-hostname", "friend.example"]);
    member.flags(&["--peer-cert-file", &certificate, "--peer-key-file", &key, "--peer-trusted-ca-file", &authority]);
    member.flags(&["--peer-client-cert-auth", "--peer-crl-file", &revoked, "--peer-cert-allowed-cn", "friend"]);
}
