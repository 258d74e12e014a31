//! One member as its clients and operators see it: RPCs, the JSON gateway, listeners, TLS, metrics, start and stop.

mod caller;
mod single;

mod absurd;
mod gateway;
mod listeners;
mod metrics;
mod pages;
mod rpc;
mod secured;
mod start;
mod stories;
