//! A long link between two bridges. Many kernels lack netem, so the frames pass through this process.
//!
//! Only the hosts are delayed. The address of the first bridge is the operator's, who may be anywhere.

use super::Host;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tun_rs::{DeviceBuilder, Layer, SyncDevice};

const DEVICE: &str = "far0";
const FRAME_BYTES_MAX: usize = 2048;
/// Further frames are dropped, as by a router.
const FRAMES_MAX: usize = 8192;

/// Whose packets pass.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    Up,
    /// Only the operator's.
    Cut,
    /// Nobody's. Addresses are still resolved, so that connections end with a timeout.
    Silent,
}

/// Its threads end when it is dropped.
pub struct Link {
    /// The second bridge.
    pub far: Host,
    near: String,
    state: Arc<Mutex<State>>,
}

impl Link {
    /// Connects a new bridge to `near`.
    pub fn new(near: &Host, round_trip: Duration) -> Link {
        let far = Host::bridge_at(2);
        let state = Arc::new(Mutex::new(State::Up));
        let [one, other] = [near, &far].map(attach);

        for (from, to) in [(one.clone(), other.clone()), (other, one)] {
            let (state, operator) = (state.clone(), near.address);
            thread::spawn(move || forward(&from, &to, &state, operator, round_trip / 2));
        }
        Link { far, near: near.name.clone(), state }
    }

    pub fn set(&self, state: State) {
        *self.state.lock().unwrap() = state;
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        for name in [&self.near, &self.far.name] {
            // A panic here would abort a failing test before the rest is cleaned up.
            let _ = super::command("ip").args(["-netns", name, "link", "delete", DEVICE]).status();
        }
    }
}

/// A port of the bridge, whose other end is this process.
fn attach(bridge: &Host) -> Arc<SyncDevice> {
    let create = || {
        let namespace = File::open(bridge.path()).unwrap();
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        DeviceBuilder::new().name(DEVICE).layer(Layer::L2).enable(false).build_sync().unwrap()
    };

    let device = thread::scope(|scope| scope.spawn(create).join().unwrap());
    bridge.ip(&format!("link set {DEVICE} master bridge0 txqueuelen {FRAMES_MAX} up"));
    Arc::new(device)
}

fn forward(from: &SyncDevice, to: &Arc<SyncDevice>, state: &Mutex<State>, operator: Ipv4Addr, delay: Duration) {
    let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(FRAMES_MAX);
    let late = to.clone();
    thread::spawn(move || {
        for (due, frame) in queued {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            let _ = late.send(&frame);
        }
    });

    let mut buffer = [0; FRAME_BYTES_MAX];
    while let Ok(length) = from.recv(&mut buffer) {
        let frame = &buffer[..length];
        let is_operators = addresses(frame).map(|both| both.contains(&operator));
        match (is_operators, *state.lock().unwrap()) {
            (None, _) | (Some(true), State::Up | State::Cut) => drop(to.send(frame)),
            (Some(false), State::Up) => drop(queue.try_send((Instant::now() + delay, frame.to_vec()))),
            (Some(_), _) => {}
        }
    }
}

/// The source and the destination, if the frame has a packet of IPv4.
fn addresses(frame: &[u8]) -> Option<[Ipv4Addr; 2]> {
    const IPV4: [u8; 2] = [0x08, 0x00];
    let address = |at: usize| Some(Ipv4Addr::from(*frame.get(at..)?.first_chunk()?));
    if frame.get(12..14)? == IPV4 { Some([address(26)?, address(30)?]) } else { None }
}
