//! One member as its clients and operators see it: RPCs, the JSON gateway, listeners, TLS, metrics, start and stop.

#![cfg_attr(
    not(feature = "all"),
    allow(dead_code, unused_imports, unused_macros, reason = "clippy checks with the feature")
)]

mod caller;
mod single;

mod gateway;
mod listeners;
mod malformed;
mod metrics;
mod pages;
mod rpc;
mod secured;
mod start;
mod traces;
mod v2;
