//! Notices an archive on the device that has the member's data. A mount can hang, so nothing else waits for this.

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
        drop(thread.spawn(move || sender.send(is_shared(&location, &data_dir))));
        api::set_archive_on_data_disk(&handle, answer.await == Ok(true));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn is_shared(location: &Path, data_dir: &Path) -> bool {
    let Ok(location) = std::path::absolute(location) else { return false };
    // The first archiver creates the last part of the path.
    let is_new = location.try_exists().is_ok_and(|exists| !exists) && !location.is_symlink();
    let existing = location.parent().filter(|_| is_new).unwrap_or(&location);
    let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
    // An archiver writes nothing while an expected mount is missing.
    device(existing).is_some_and(|it| Some(it) == device(data_dir)) && archive::check_mounted(&location).is_ok()
}
