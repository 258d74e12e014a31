//! At its start, a member repairs one damaged log from the other or from a peer. It keeps its id and all writes.

mod copies;
mod false_alarms;
mod images;
mod members;
mod single;
mod support;
mod tails;
mod votes;
mod waits;
