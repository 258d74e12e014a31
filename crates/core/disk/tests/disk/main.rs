//! Tests of the two disks and of segments.

mod crashes;
mod disks_agree;
mod other_programs;
mod segments;
mod simulated_disk;
