//! The member's user, usually `etcd`. Root never writes in a folder of that user, who could lead it anywhere with a link.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, lchown};
use std::path::Path;
use std::process::Command;

use provision::STATE_DIRECTORY;
use rustix::fs::OFlags;

use super::work::run;
use crate::error::{Error, Result, failed};

const TEXT_BYTES_MAX: u64 = 4 << 20;

#[derive(Clone, Copy)]
pub struct Account {
    pub user: u32,
    pub group: u32,
}

impl Account {
    pub fn find(name: &str) -> Option<Account> {
        let id = |flag| run(Command::new("id").args([flag, "--", name])).ok()?.trim().parse().ok();
        Some(Account { user: id("-u")?, group: id("-g")? })
    }

    /// Finds or creates it. A new one gets the `preferred` uid if that is free.
    pub fn ensure(name: &str, preferred: Option<u32>) -> Result<Account> {
        if let Some(account) = Account::find(name) {
            return Ok(account);
        }

        let add = |uid: Option<u32>| {
            let mut command = Command::new("useradd");
            command.args(["--system", "--home-dir", STATE_DIRECTORY, "--shell", "/usr/sbin/nologin"]);
            run(command.args(uid.map(|uid| format!("--uid={uid}"))).args(["--", name]))
        };
        add(preferred).or_else(|_| add(None))?;
        Account::find(name).ok_or_else(|| Error::Failed(format!("the user {name} was created, and cannot be found")))
    }

    /// Does work as this user.
    pub fn act<T: Send>(self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let act = || {
            os::set_thread_user(self.user, self.group).map_err(failed("become", Path::new("the member's user")))?;
            work()
        };
        std::thread::scope(|scope| scope.spawn(act).join().expect("the work does not panic"))
    }

    /// Creates the folder of a member, and gives it to this user.
    pub fn create_folder(self, location: &Path) -> Result<()> {
        let parent = location.parent().unwrap_or(location);
        if parent == Path::new(STATE_DIRECTORY) {
            self.own_directory(parent)?;
        }
        fs::create_dir_all(parent).map_err(failed("create", parent))?;
        self.own_directory(location)
    }

    /// Creates a private directory of this user unless it exists. An empty one of root changes its owner.
    pub fn own_directory(self, path: &Path) -> Result<()> {
        if path.symlink_metadata().is_err() {
            fs::DirBuilder::new().mode(0o700).create(path).map_err(failed("create", path))?;
        }

        let is_empty =
            fs::read_dir(path).is_ok_and(|mut all| all.all(|it| it.is_ok_and(|it| it.file_name() == "lost+found")));
        if is_empty && path.symlink_metadata().is_ok_and(|found| found.uid() == 0) {
            // A mount may not allow that, and be writable all the same.
            let _ = lchown(path, Some(self.user), Some(self.group));
        }
        Ok(())
    }
}

/// Opens a regular file in a member's folder, unless it is one that the owner of that folder could not read.
pub fn open(folder: &Path, path: &Path) -> io::Result<File> {
    let file = File::options().read(true).custom_flags(OFlags::NONBLOCK.bits().cast_signed()).open(path)?;
    let found = file.metadata()?;
    let owner = folder.metadata()?;

    let is_shared = found.mode() & 0o004 != 0 || (found.gid() == owner.gid() && found.mode() & 0o040 != 0);
    if found.is_file() && (found.uid() == owner.uid() || is_shared) {
        return Ok(file);
    }
    Err(io::Error::other("it is no file that the owner of the folder can read; correct its owner"))
}

/// The text of such a file. `None` if it does not exist.
pub fn read(folder: &Path, path: &Path) -> Result<Option<String>> {
    let mut bytes = Vec::new();
    match open(folder, path).and_then(|file| file.take(TEXT_BYTES_MAX).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(syntax::text::decode_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("read", path)(error)),
    }
}
