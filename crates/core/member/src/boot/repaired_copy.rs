//! Repairs a member in memory, for tools that must not change its files.

use disk::{Disk, Overlay};
use store::{Settings, Store};

use super::repair::{self, Options, Outcome};
use super::{dirs, tail};
use crate::Fault;
use crate::log::Recovered;

/// Both logs as the next start would have them.
pub struct RepairedCopy {
    /// The state at the commit index.
    pub store: Store,
    /// The write-ahead log.
    pub recovered: Recovered,
    /// A description of the damage.
    pub cause: String,
    /// See [`tail::read_log`].
    pub would_doubt: bool,
}

impl RepairedCopy {
    /// Returns `None` if `fault` is not damage that the member's own files can repair.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn after(fault: &Fault, disk: &dyn Disk, settings: Settings) -> Result<Option<RepairedCopy>, Fault> {
        if !repair::is_needed_after(fault) {
            return Ok(None);
        }
        let disk = Overlay::new(disk);
        let options = Options { store: settings, ..Options::default() };
        let Outcome::Repaired(report) = repair::repair(&disk, &options)? else { return Ok(None) };

        let (recovered, would_doubt) = tail::read_log(&disk)?;
        Ok(Some(RepairedCopy {
            store: Store::open(&disk, dirs::STORE, options.store)?,
            recovered,
            would_doubt,
            cause: report.cause,
        }))
    }
}
