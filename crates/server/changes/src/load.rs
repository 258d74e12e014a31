//! Makes keys match a file. Nothing may be written before the whole file is checked and compared.

mod input;
mod plan;

pub use input::{Input, InputError, Prefixes};
pub use plan::{Counts, Leases, Plan};
