//! A member's knowledge of the certificates at its ports. It refuses revoked ones, also on open connections.

use crate::holder::{Holder, HolderKind, Remote};
use crate::ledger::Ledger;
use crate::presented::Presented;
use crate::verify::Refusal;
use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The number of clients' certificates that are remembered. Those that expire last are dropped first.
const CLIENTS_MAX: usize = 1024;

/// It is shared by all listeners and outgoing connections of a member.
#[derive(Debug, Default)]
pub struct Register {
    /// Whether the member has the configuration of `etcdutl cluster init`.
    pub(crate) is_generated: bool,
    state: Mutex<State>,
    changes: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    ledger: Ledger,
    connections: Vec<Weak<Admission>>,
    /// The users of [`Register::spare`], each with its timer.
    spared: BTreeMap<String, JoinHandle<()>>,
    /// By expiry and serial number. Each open connection has a clone of the `Arc`.
    clients: BTreeMap<(i64, String), (Presented, Arc<()>)>,
}

/// The right of one connection to stay open.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    holder: Option<Holder>,
    is_revoked: AtomicBool,
    reader: AtomicWaker,
    _open: Arc<()>,
}

impl Admission {
    /// Fails after a revocation, which also wakes the `reader`.
    pub fn check(&self, reader: Option<&Waker>) -> io::Result<()> {
        if let Some(waker) = reader
            && self.holder.is_some()
        {
            self.reader.register(waker);
        }
        match self.is_revoked.load(Ordering::Acquire) {
            true => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the remote certificate is revoked")),
            false => Ok(()),
        }
    }
}

impl Register {
    /// In a cluster that `is_generated` by `etcdutl cluster`, a client's common name also names a holder.
    pub fn new(is_generated: bool) -> Register {
        Register { is_generated, ..Register::default() }
    }

    /// The known hosts and all revocations.
    pub fn ledger(&self) -> Ledger {
        self.state.lock().ledger.clone()
    }

    /// Reports each later [`Register::announce`].
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Says that the replicated roles have changed, so that they may differ from the ledger and its copies.
    pub fn announce(&self) {
        self.changes.send_replace(());
    }

    /// Adds the entries of a ledger, and ends the connections that it revokes.
    pub fn merge(&self, ledger: &Ledger) {
        let mut state = self.state.lock();
        let has_news = ledger.revocations().any(|holder| !state.ledger.is_revoked(&holder));
        state.ledger.merge(ledger);
        if has_news {
            end_revoked(state);
        }
    }

    /// Keeps the open connections of a user for at most this `time`, even if it is revoked meanwhile. A further call does
    /// not prolong that, and new connections are refused as usual. It needs a runtime.
    pub fn spare(self: &Arc<Self>, user: String, time: Duration) {
        self.state.lock().spared.entry(user.clone()).or_insert_with(|| {
            let register = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep(time).await;
                register.stop_sparing(&user);
            })
        });
    }

    /// Ends [`Register::spare`] at once.
    pub fn stop_sparing(&self, user: &str) {
        let mut state = self.state.lock();
        if let Some(timer) = state.spared.remove(user) {
            timer.abort();
            end_revoked(state);
        }
    }

    /// The certificates with which clients have connected, each with whether a connection is open.
    pub fn clients(&self) -> Vec<(Presented, bool)> {
        let State { ledger, clients, .. } = &mut *self.state.lock();
        clients.retain(|_, (it, _)| !is_revoked(ledger, it.holder.as_ref()));
        clients.values().map(|(it, open)| (it.clone(), Arc::strong_count(open) > 1)).collect()
    }

    /// Adds a certificate of an earlier run to [`Register::clients`].
    pub fn remember(&self, presented: Presented) {
        self.state.lock().remember(presented);
    }

    /// Removes a certificate from [`Register::clients`], unless it has connected again meanwhile.
    pub fn forget(&self, not_after: i64, serial: &str, connected_at: i64) {
        let (clients, key) = (&mut self.state.lock().clients, (not_after, serial.to_owned()));
        if clients.get(&key).is_some_and(|(known, _)| known.connected_at == connected_at) {
            clients.remove(&key);
        }
    }

    /// Checks a verified certificate during the handshake, so that the other side gets an alert.
    pub(crate) fn check(&self, presented: &Presented, remote: Remote) -> Result<(), Refusal> {
        let Some(holder) = &presented.holder else { return Ok(()) };
        let certificate = format!("the {} {}", holder.kind, holder.name);
        if self.state.lock().ledger.is_revoked(holder) {
            Err(Refusal::Revoked { certificate, serial: presented.serial.clone() })
        } else if (holder.kind, remote) == (HolderKind::Host, Remote::Client) {
            Err(Refusal::Purpose { certificate, purpose: "client" })
        } else if (holder.kind, remote) == (HolderKind::Client, Remote::Peer) {
            // An adopted cluster may have one authority for both ports.
            Err(Refusal::Purpose { certificate, purpose: "peer" })
        } else {
            Ok(())
        }
    }

    /// Records a connection after its handshake, which has proved that the other side has the key.
    pub(crate) fn admit(&self, presented: Presented, remote: Remote) -> Arc<Admission> {
        let (mut state, holder) = (self.state.lock(), presented.holder.clone());
        holder.iter().filter(|it| it.kind == HolderKind::Host).for_each(|host| state.ledger.issue(host.clone()));
        let _open = if remote == Remote::Client { state.remember(presented) } else { Arc::default() };
        // A revocation may have arrived since the check.
        let is_revoked = is_revoked(&state.ledger, holder.as_ref()).into();
        let admission = Arc::new(Admission { holder, is_revoked, _open, ..Admission::default() });
        if state.connections.len() == state.connections.capacity() {
            state.connections.retain(|connection| connection.strong_count() > 0);
            let open = state.connections.len();
            state.connections.reserve(open);
        }
        state.connections.push(Arc::downgrade(&admission));
        admission
    }
}

impl State {
    fn remember(&mut self, presented: Presented) -> Arc<()> {
        let key = (presented.not_after, presented.serial.clone());
        let open = self.clients.get(&key).map(|(_, open)| open.clone()).unwrap_or_default();
        self.clients.insert(key, (presented, open.clone()));
        if self.clients.len() > CLIENTS_MAX {
            self.clients.pop_last();
        }
        open
    }
}

fn end_revoked(state: MutexGuard<'_, State>) {
    let open = state.connections.iter().filter_map(Weak::upgrade);
    let is_spared = |it: &Holder| it.kind == HolderKind::Client && state.spared.contains_key(&it.name);
    let must_end = |it: &Holder| state.ledger.is_revoked(it) && !is_spared(it);
    let revoked: Vec<_> = open.filter(|it| it.holder.as_ref().is_some_and(must_end)).collect();
    drop(state);
    for admission in revoked {
        admission.is_revoked.store(true, Ordering::Release);
        admission.reader.wake();
    }
}

fn is_revoked(ledger: &Ledger, holder: Option<&Holder>) -> bool {
    holder.is_some_and(|holder| ledger.is_revoked(holder))
}
