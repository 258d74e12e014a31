//! One member as its clients and operators see it: RPCs, the JSON gateway, listeners, TLS, metrics, start and stop.

mod caller;
mod single;

mod gateway;
mod listeners;
mod malformed;
mod metrics;
mod pages;
mod rpc;
mod scripts;
mod secured;
mod start;
mod traces;
mod v2;
