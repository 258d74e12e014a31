//! Tests of the reader and the writer of bbolt files.

mod fixture;
mod malformed;
mod round_trip;
