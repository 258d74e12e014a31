//! Tests who may send which request, with gRPC calls to real processes.
//!
//! `matrix` sends every case as every identity and compares the outcome with `model`. A sample of the cells
//! also goes to etcd 3.7, and `differential` sends random requests to both programs.
//!
//! | variable | effect |
//! |---|---|
//! | `QUORATE_ALL_CELLS=1` | etcd gets the whole matrix |
//! | `QUORATE_AUTH_SEEDS=100..200` | the seeds of the differential test |

mod cases;
mod fixture;
mod identities;
mod matrix;
pub mod model;
pub mod requests;
pub mod server;

#[cfg(feature = "all")]
mod with_etcd {
    mod differential;
    mod grammar;
}
