//! Tests of raft in a simulated cluster.

mod change;
mod cluster;
mod confirmation;
mod doubt;
mod dropped;
mod election;
mod fast_election;
mod invalid_messages;
mod lazy_commits;
mod read;
mod replication;
mod retained;
mod safety;
mod snapshot;
mod storage;
mod transfer;
