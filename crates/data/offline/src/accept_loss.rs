//! An operator's decision that a member in doubt continues without the voters that are down.
//!
//! The member may be running, so this takes no lock. It only leaves a marker, which the member looks for while it waits.

use std::path::Path;

use disk::OsDisk;
use member::boot::{dirs, tail};

use crate::Error;
use crate::ownership::AsOwner;

/// Records the decision for the member in `dir`.
///
/// # Errors
/// If `dir` is no data directory, its member does not wait, or the marker cannot be written.
pub fn accept_loss(dir: &Path) -> Result<(), Error> {
    let shown = dir.display();
    if !dir.join(dirs::LOG).try_exists().map_err(Error::file("stat", dir))? {
        let remedy = "give the --data-dir of the member that waits, on its host or in its pod";
        return Err(Error::Refused(format!("{shown} is not a data directory of Quorate: {remedy}")));
    }

    let disk = OsDisk::new(dir).map_err(Error::file("open", dir))?;
    let _owner = AsOwner::of_member(dir, &[], None);
    if !tail::accept_loss(&disk)? {
        let remedy = "`etcdctl doctor` names the members that do. If it has crashed, start it first";
        return Err(Error::Refused(format!("the member in {shown} does not wait for other voters: {remedy}")));
    }
    Ok(())
}
