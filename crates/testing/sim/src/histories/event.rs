//! What an operator does to the machines, which are numbered from 0.

use std::fmt;

/// One action. A member whose files or flags change is killed first, and then started again unless it is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Empties the data directory.
    Wipe(usize),
    /// Restores the backup, with the original token.
    Restore(usize),
    /// Puts back the copy of the directory that was made with the backup.
    Rollback(usize),
    /// Gives the first machine a copy of the directory of the second.
    Copy(usize, usize),
    /// Gives it the directory of its counterpart in another cluster with the same flags.
    Twin(usize),
    /// Starts it once with `--force-new-cluster`.
    Force(usize),
    /// Flips a bit in the oldest segment of the store.
    Damage(usize),
    /// Changes `--max-learners` and the election timeout. `None` stands for all machines.
    Limits(Option<usize>),
    /// Toggles `--strict-first-start`.
    Strict(Option<usize>),
    /// Toggles `--auto-rejoin`.
    Rejoin(Option<usize>),
    /// Kills the member, and keeps it off.
    Stop(usize),
    /// Starts the member, or restarts it.
    Start(usize),
    /// Separates the machines in this bit set from the others. 0 heals the network.
    Split(usize),
    /// Removes the member at this machine, if there is one, and adds and promotes an empty one.
    Add(usize),
    /// Takes a new backup from this member, and new copies of all directories.
    Backup(usize),
    /// Exports the member to etcd, and imports it again.
    Import(usize),
    /// Copies the folder of `etcdutl cluster restore` to the machine.
    Folder(usize),
    /// Toggles whether the machine claims to run etcd 3.4.
    OldEtcd(usize),
    /// Changes `--initial-cluster-token` on all machines.
    Token,
    /// Toggles `--begin-anew` on all machines.
    Anew,
    /// Gives all machines of a grown cluster the whole list, with `--initial-cluster-state=new`.
    Relist,
    /// Toggles `--initial-restore-from` on machine 0.
    InitialRestore,
    /// Forces machine 0, adds machine 1 again, and restarts machine 0 with the flag still set.
    Regrow,
    /// Sets the logs of machine 0 aside without the record of its peers, while its flags name no other member.
    Abort,
}

impl Event {
    /// The mistakes with files, whose orders are explored.
    pub fn mistakes(machines: usize) -> Vec<Event> {
        use Event::*;
        let of = |at| {
            let copies = (0..machines).filter(move |from| *from != at).map(move |from| Copy(at, from));
            [Wipe(at), Restore(at), Rollback(at), Twin(at), Force(at), Damage(at)].into_iter().chain(copies)
        };
        (0..machines).flat_map(of).chain([Limits(None), Strict(None), Rejoin(None)]).collect()
    }

    /// The mistakes with the flags of a first start, and those that lead to one. They are explored separately.
    pub fn mistakes_with_flags(machines: usize) -> Vec<Event> {
        use Event::*;
        let others = [OldEtcd(1), Token, Anew, Relist, InitialRestore, Regrow, Abort, Strict(None), Rejoin(None)];
        (0..machines).flat_map(|at| [Wipe(at), Folder(at)]).chain(others).collect()
    }

    /// The machine that it changes, and the one from which it copies.
    pub fn machines(self) -> [Option<usize>; 2] {
        use Event::*;
        match self {
            Wipe(at) | Restore(at) | Rollback(at) | Twin(at) | Force(at) | Damage(at) => [Some(at), None],
            Stop(at) | Start(at) | Add(at) | Backup(at) | Import(at) => [Some(at), None],
            Copy(at, from) => [Some(at), Some(from)],
            Limits(at) | Strict(at) | Rejoin(at) => [at, None],
            Folder(at) | OldEtcd(at) => [Some(at), None],
            InitialRestore | Regrow | Abort => [Some(0), None],
            Split(_) | Token | Anew | Relist => [None, None],
        }
    }

    /// Reads the text of one of the [mistakes](Event::mistakes) on three machines.
    pub fn parse(text: &str) -> Option<Event> {
        Event::mistakes(3).into_iter().chain(Event::mistakes_with_flags(3)).find(|event| event.to_string() == text)
    }
}

/// The name and the digits of the machines, such as `copy01`.
impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let debug = format!("{self:?}").replace("Some", "").replace("None", "").to_lowercase();
        out.write_str(&debug.replace(|it: char| !it.is_alphanumeric(), ""))
    }
}
