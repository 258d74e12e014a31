//! A small world in which an operator makes mistakes, on any number of members.
//!
//! It runs the real driver of a start, and the real policy of repairs, rejoins and histories. It only carries their
//! steps out, as the crates `quorate`, `node` and `peer` do. Messages arrive at once and disks never fail, so a case
//! takes milliseconds. That makes it affordable to [explore] every order of a few [events](Event), besides [random]
//! longer ones and changes of the [size](sizes).
//!
//! ```text
//!   explore, random, sizes ─▶ operator ─▶ world ─▶ start, links, tasks ─▶ process
//!                                           └────▶ rules ─▶ trail
//! ```
//!
//! The checkers must never ask `Lineage` or `HistorySummary`, which they test.

mod event;
pub mod explore;
mod links;
mod machine;
mod operator;
mod options;
mod process;
pub mod random;
mod record;
mod rules;
pub mod sizes;
mod start;
mod start_rules;
mod steps;
mod survey;
mod tasks;
mod trail;
mod world;

pub use event::Event;
pub use operator::Past;
pub use options::{Mutant, Options};
pub use record::{Counts, Rule};
