//! Tests the JSON gateway of a real member with HTTP over loopback.
//!
//! `requests.txt` has requests and etcd's responses. With the feature `real-etcd`, they are also sent to etcd 3.7.4.

mod access;
#[path = "../listeners/caller.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod caller;
mod http;
#[path = "../rpc/member.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod member;
mod requests;
mod streams;
mod websocket;
