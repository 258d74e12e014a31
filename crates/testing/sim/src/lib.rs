//! A whole cluster in one thread, from one seed.
//!
//! The simulator runs the same Core, Log, Store, Hub and Keeper as production. Its disks lose and tear unsynced data
//! and can crash at any operation. Its network delays, drops, duplicates and reorders messages. Time is simulated.
//! Every run is a function of its seed, so a failing seed can be replayed and then kept as a scenario.
//!
//! ```text
//!   world ── the event queue, ordered by time and insertion
//!     ├── net      partitions, delays, loss and duplication
//!     ├── link     limited bandwidth
//!     ├── member   Core, Log, Store, Hub, Keeper of one running member
//!     ├── load     clients: puts, deletes, transactions, ranges, leases, watches, users and roles
//!     ├── faults   the kinds of faults and their schedule
//!     ├── damage   flipped bits, zeroed blocks, cut files and copies of disks
//!     ├── ledger   which faults had an effect, and which overlapped
//!     └── check    the record of entries, responses and watch events, and one file per guarantee
//! ```
//!
//! `scenario` reproduces known bugs as scripted runs. `mutant` breaks the driver on purpose to test the checkers.
//! `failure` distinguishes their verdicts from other panics. `histories` is a second, smaller world for the mistakes of
//! an operator.
//!
//! A run has four phases. First, faults and load run together. Then the faults end, and every member must catch up
//! under load. Then the load ends, and the cluster must quiesce and converge. Finally, the record is checked.

pub mod check;
pub mod damage;
pub mod defect;
pub mod detection;
pub mod failure;
pub mod faults;
pub mod histories;
pub mod ledger;
pub mod link;
pub mod load;
pub mod member;
pub mod model;
pub mod mutant;
pub mod net;
pub mod random;
pub mod scenario;
pub mod time;
mod totals;
pub mod trace;
pub mod waits;
pub mod world;

pub use totals::Totals;
pub use world::{Outcome, Settings, World, run};
