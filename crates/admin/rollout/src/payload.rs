//! The program or the package that the operator gives to the hosts.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::error::{Error, Result, failed};
use crate::files;

/// A file on the operator's machine.
#[derive(Clone, Debug)]
pub struct Payload {
    pub path: PathBuf,
    pub digest: String,
    pub bytes: u64,
    /// The processor of a program, as `uname -m` prints it. `None` for a package.
    pub processor: Option<&'static str>,
}

impl Payload {
    /// The payload to install, and then any other program that can answer requests on a host.
    ///
    /// Without a `given` one, it is the `etcd` beside this program. In a release, both are the same file.
    pub fn find(given: Option<&Path>) -> Result<Vec<Payload>> {
        let own = std::env::current_exe().map_err(failed("find", Path::new("this program")))?;
        let server = Some(own.with_file_name("etcd")).filter(|path| path.is_file());

        let mut found = vec![Payload::read(given.or(server.as_deref()).unwrap_or(&own))?];
        if found[0].path != own {
            found.extend(Payload::read(&own).ok().filter(|own| own.digest != found[0].digest));
        }
        Ok(found)
    }

    fn read(path: &Path) -> Result<Payload> {
        let mut file = File::open(path).map_err(failed("open", path))?;
        let mut head = Vec::new();
        (&mut file).take(20).read_to_end(&mut head).map_err(failed("read", path))?;

        let processor = match head[..] {
            [0x7f, b'E', b'L', b'F', .., 0x3e, 0] => Some("x86_64"),
            [0x7f, b'E', b'L', b'F', .., 0xb7, 0] => Some("aarch64"),
            _ if head.starts_with(b"!<arch>\n") => None,
            _ => {
                return Err(Error::Argument(format!(
                    "{} is neither a program for Linux on amd64 or arm64 nor a Debian package. Give --program the file \
                     etcd from Quorate's tarball, or its package",
                    path.display()
                )));
            }
        };
        let bytes = file.metadata().map_err(failed("read", path))?.len();
        Ok(Payload { path: path.to_owned(), digest: files::digest(path)?, bytes, processor })
    }
}
