//! The gRPC edge, tested with a raw HTTP/2 client over connections in memory.
//!
//! Time is paused: a timer expires only when both ends are idle, so the load of the machine affects no result.

mod calls;
mod late;
mod limits;
mod memory;
mod service;
mod stalls;
mod turns;
