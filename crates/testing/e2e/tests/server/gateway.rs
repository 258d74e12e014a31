//! Tests the JSON gateway of a real member with HTTP over loopback.
//!
//! `requests.txt` has requests and etcd's responses.

mod access;
mod large_revision;
mod lines;
mod requests;
mod streams;
mod websocket;
