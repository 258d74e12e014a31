//! Notices an archive on a disk of the member's host. A mount can hang, so nothing else waits for this.

use archive::LocalDirectory;
use node::Handle;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::oneshot;

/// A mount can change while the member runs.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Never returns.
pub(super) async fn watch(location: PathBuf, data_dir: PathBuf, handle: Handle) {
    loop {
        let (location, data_dir, (sender, answer)) = (location.clone(), data_dir.clone(), oneshot::channel());
        // A shutdown would wait for a thread of the member or of its runtime.
        let thread = std::thread::Builder::new().name("archive-device".to_owned());
        drop(thread.spawn(move || sender.send(examine(&location, &data_dir))));
        let (local_id, is_on_data_disk) = answer.await.unwrap_or_default();
        api::set_archive_place(&handle, local_id, is_on_data_disk);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The id of a local directory or else 0, and whether its disk has the data or the system.
fn examine(location: &Path, data_dir: &Path) -> (u64, bool) {
    // An archiver writes nothing while an expected mount is missing.
    if archive::check_mounted(location).is_err() {
        return (0, false);
    }

    let local = LocalDirectory::find(location);
    let is_on_root = local.as_ref().is_some_and(|it| it.mount_point == Path::new("/"));
    (local.map_or(0, |it| it.id), is_on_root || is_shared(location, data_dir))
}

fn is_shared(location: &Path, data_dir: &Path) -> bool {
    let Ok(location) = std::path::absolute(location) else { return false };
    // The first archiver creates the last part of the path.
    let is_new = location.try_exists().is_ok_and(|exists| !exists) && !location.is_symlink();
    let existing = location.parent().filter(|_| is_new).unwrap_or(&location);
    let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
    device(existing).is_some_and(|it| Some(it) == device(data_dir))
}
