//! The fault of one round.

use super::supervised::Supervised;
use fastrand::Rng;
use rustix::process::Signal;
use std::path::Path;
use testkit::damage::{self, Log};

/// The state of the process when its files change.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Running,
    Killed,
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Harm {
    FlipBit,
    ZeroBlock,
    Cut,
    Empty,
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Segment(Log, Harm),
    Wipe,
    /// An image from an earlier round may belong to an id that was replaced since.
    RollBack {
        takes_new_image: bool,
    },
}

#[derive(Debug)]
pub struct Fault {
    /// The victim, counted from the leader.
    pub after_leader: usize,
    state: State,
    kind: Kind,
    /// Selects the segment and the offset.
    seed: u64,
}

impl Fault {
    pub fn draw(rng: &mut Rng) -> Fault {
        use Harm::*;
        let harm = [FlipBit, FlipBit, FlipBit, ZeroBlock, ZeroBlock, Cut, Empty, Delete][rng.usize(..8)];
        let kind = match rng.u32(..10) {
            0..4 => Kind::Segment(Log::Revisions, harm),
            4..7 => Kind::Segment(Log::WriteAhead, harm),
            7..9 => Kind::Wipe,
            _ => Kind::RollBack { takes_new_image: rng.bool() },
        };
        let state = [State::Running, State::Killed, State::Stopped][rng.usize(..3)];
        Fault { after_leader: rng.usize(..3), state, kind, seed: rng.u64(..) }
    }

    /// Leaves the victim down.
    pub async fn inject(&self, supervised: &mut Supervised, victim: usize) {
        let member = &supervised.cluster.members[victim];
        let image = member.data.with_extension("image");
        if matches!(self.kind, Kind::RollBack { takes_new_image } if takes_new_image || !image.exists()) {
            member.pause();
            damage::copy(&member.data, &image);
            member.signal(Signal::CONT);
        }
        supervised.until_written(victim).await;

        let member = &mut supervised.cluster.members[victim];
        match self.state {
            // The pause keeps the list of files stable.
            State::Running => member.pause(),
            State::Killed => member.crash(),
            State::Stopped => {
                member.signal(Signal::TERM);
                member.ended().await;
            }
        }
        match self.kind {
            Kind::Segment(log, harm) => self.harm_segment(&member.data, log, harm),
            Kind::Wipe => damage::wipe(&member.data),
            Kind::RollBack { .. } => damage::copy(&image, &member.data),
        }
        if self.state == State::Running {
            member.signal(Signal::CONT);
            supervised.until_written(victim).await;
            // A member does not read most of its files while it runs. It finds the rest of the damage after a crash.
            supervised.cluster.members[victim].crash();
        }
        // These faults can leave a valid, shorter log. A vote with such a log is a stated limit of the detection, so the
        // others finish their election first.
        if matches!(self.kind, Kind::RollBack { .. } | Kind::Segment(Log::WriteAhead, Harm::ZeroBlock | Harm::Cut)) {
            supervised.until_written(victim).await;
        }
    }

    fn harm_segment(&self, data_dir: &Path, log: Log, harm: Harm) {
        let mut rng = Rng::with_seed(self.seed);
        let mut segments = damage::segments(data_dir, log);
        segments.retain(|file| damage::used_bytes(file) > 0);
        let file = rng.choice(segments).expect("the log has a segment");
        let used = damage::used_bytes(&file);
        let offset = rng.u64(..used);
        println!("  {}, at {offset} of {used}", file.display());
        match harm {
            Harm::FlipBit => damage::flip_bit(&file, offset),
            Harm::ZeroBlock => damage::zero(&file, offset - offset % 4096, 4096),
            Harm::Cut => damage::cut(&file, offset),
            Harm::Empty => damage::cut(&file, 0),
            Harm::Delete => std::fs::remove_file(&file).expect("the file can be removed"),
        }
    }
}
