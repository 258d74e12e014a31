//! Imports and exports on a simulated disk, including with a power loss at every operation.

mod export;
mod fixture;
mod import;
mod learners;
mod source;
