//! Five members behind relays that can separate them into two sides.
//!
//! A member that starts or asks for a member list does not name itself in the request. The relays therefore identify a
//! caller by the process that owns its socket.

use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};
use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Mutex;
use std::time::Instant;
use testkit::relay::{Connection, Relay, unchanged};
use testkit::{Cluster, ELECTIONS};
use tokio::sync::watch;

/// The members that are cut off, and their processes. All other processes are on the side of the majority.
#[derive(Default)]
struct Minority {
    numbers: Vec<usize>,
    pids: Vec<u32>,
    /// When the open files of these processes were last listed, and their names.
    files: Mutex<(Option<Instant>, HashSet<OsString>)>,
}

impl Minority {
    /// Whether this connection to the member `to` comes from the other side.
    fn separates(&self, (caller, relay): (u16, u16), accepted: Instant, to: usize) -> bool {
        if self.numbers.is_empty() {
            return false;
        }
        let is_minority = socket(caller, relay).is_some_and(|name| self.has_open(&name, accepted));
        // A socket that was closed during the search may have been on either side.
        is_minority != self.numbers.contains(&to) || socket(caller, relay).is_none()
    }

    /// One listing serves all connections that were accepted before it. With one for each, the relays fall behind on a
    /// busy machine, and the timeouts then cause more connections.
    fn has_open(&self, socket: &str, accepted: Instant) -> bool {
        let (listed, names) = &mut *self.files.lock().expect("no holder panics");
        if *listed < Some(accepted) {
            *listed = Some(Instant::now());
            let files =
                self.pids.iter().flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/fd"))).flatten().flatten();
            *names = files.flat_map(|file| file.path().read_link()).map(OsString::from).collect();
        }
        names.contains(OsStr::new(socket))
    }
}

/// The name in /proc/PID/fd of the loopback socket with these ports, unless it is closed. This follows sock_diag(7),
/// because reading /proc/net/tcp for each connection takes so long that no election succeeds.
fn socket(local: u16, remote: u16) -> Option<String> {
    const SOCK_DIAG_BY_FAMILY: [u8; 2] = 20u16.to_ne_bytes();
    let header = [&72u32.to_ne_bytes()[..], &SOCK_DIAG_BY_FAMILY, &1u16.to_ne_bytes(), &[0; 8]].concat();
    let (tcp_in_any_state, any_interface_and_cookie) = ([[2, 6, 0, 0], [0xff; 4]], [[0; 4], [0xff; 4], [0xff; 4]]);
    let (ports, loopback) = ([local, remote].map(u16::to_be_bytes), [[127, 0, 0, 1], [0; 4], [0; 4], [0; 4]].concat());
    let id = [ports.concat(), loopback.repeat(2), any_interface_and_cookie.concat()].concat();

    let kernel = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG));
    let (kernel, mut response) = (kernel.expect("Linux has sock_diag"), [0; 512]);
    rustix::io::write(&kernel, &[header, tcp_in_any_state.concat(), id].concat()).expect("a request");
    rustix::io::read(&kernel, &mut response).expect("a response");
    let inode = u32::from_ne_bytes(*response[84..].first_chunk()?);
    (response[4..6] == SOCK_DIAG_BY_FAMILY && inode != 0).then(|| format!("socket:[{inode}]"))
}

/// A connection across the partition is silent, and is closed when the partition ends.
async fn relay(mut connection: Connection, to: usize, mut minority: watch::Receiver<Minority>) -> io::Result<()> {
    let accepted = connection.accepted.into_std();
    let ports = (connection.caller.peer_addr()?.port(), connection.caller.local_addr()?.port());
    tokio::select! {
        biased;
        _ = minority.wait_for(|it| it.separates(ports, accepted, to)) => {}
        forwarded = connection.filter(unchanged, unchanged) => return forwarded,
    }

    let mut dropped = tokio::io::sink();
    tokio::select! {
        _ = minority.wait_for(|it| !it.separates(ports, accepted, to)) => Ok(()),
        copied = tokio::io::copy(&mut connection.caller, &mut dropped) => copied.map(drop),
    }
}

/// The cluster. During a partition, its members must be started with [`Five::run`].
pub struct Five {
    cluster: Cluster,
    minority: watch::Sender<Minority>,
}

impl Five {
    /// Takes the ports up to number 14. A member that misses 50 writes and an election needs a snapshot.
    pub async fn plan(title: &str, flags: &[&str]) -> Five {
        let snapshots = ["--snapshot-count=20", "--snapshot-catchup-entries=5"];
        let mut cluster = Cluster::plan(title, 5, &[&ELECTIONS, &snapshots[..], flags].concat());
        let minority = watch::Sender::default();
        for (number, member) in cluster.members.iter_mut().enumerate() {
            let hidden = cluster.ports.port(10 + number as u16);
            let minority = minority.subscribe();
            Relay::before_peer(member, hidden, move |connection| relay(connection, number, minority.clone())).await;
        }
        Five { cluster, minority }
    }

    /// Starts all members, with the leader m1.
    pub async fn start(title: &str, flags: &[&str]) -> Five {
        let mut five = Five::plan(title, flags).await;
        five.start_all();
        five.make_leader(0).await;
        five.wait_for_membership().await;

        // A member that is killed before it has recorded its own start serves no reads without a quorum.
        five.wait_until_durable().await;
        five
    }

    /// Separates these members from the others, in place of any earlier partition.
    pub fn cut_off(&self, numbers: &[usize]) {
        let running = numbers.iter().map(|&number| &self.members[number]).filter(|member| member.is_running());
        let pids = running.map(testkit::Member::pid).collect();
        self.minority.send_replace(Minority { numbers: numbers.to_vec(), pids, ..Minority::default() });
    }

    pub fn heal(&self) {
        self.cut_off(&[]);
    }

    /// Starts members on their side. The relays run on this thread, so none sees a process before it is listed.
    pub fn run(&mut self, numbers: impl IntoIterator<Item = usize>) {
        numbers.into_iter().for_each(|number| self.members[number].start());
        let numbers = self.minority.borrow().numbers.clone();
        self.cut_off(&numbers);
    }
}

impl Deref for Five {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Five {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}
