//! Reports violations that a scenario or the event loop finds.
//!
//! Their own assertions only verify the set-up of a run, and do not count as the detection of a mutant.

use std::fmt::Arguments;
use std::panic::Location;

/// Checks a guarantee of the product.
///
/// # Panics
/// If it does not hold.
#[track_caller]
pub fn guarantee(holds: bool, message: Arguments) {
    if !holds {
        violated(message);
    }
}

/// Reports a violated guarantee of the product.
///
/// # Panics
/// Always.
#[track_caller]
pub fn violated(message: Arguments) -> ! {
    report(Location::caller(), message)
}

/// Does not track its caller, so that the panic is located in a checker.
fn report(caller: &Location, message: Arguments) -> ! {
    panic!("{message} (checked at {caller})")
}
