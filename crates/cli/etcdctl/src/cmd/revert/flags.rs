//! The flags that only `revert` has.

use cmdline::flag::Flag;

pub const REV: Flag = Flag::int("rev", "The revision to return to (default for a key: the one before its last change)");
pub const UNTIL_REV: Flag =
    Flag::int("until-rev", "Undo only the changes up to this revision, and skip the keys that have changed since");
pub const PREFIX: Flag = Flag::switch("prefix", "Revert all keys with this prefix; needs --rev or --time");
pub const DELETE_NEW: Flag = Flag::switch("delete-new", "Also delete the keys that did not exist at that revision");
pub const RECORD: Flag =
    Flag::text("record", "", "Undo the load or the revert that has printed this file's name, in place of a key");
