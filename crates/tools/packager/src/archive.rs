//! Writes tar files in memory. All entries have the user id and the group id 0.

use anyhow::Result;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use sha2::{Digest, Sha256};
use std::io::Write;
use tar::{Builder, EntryType, Header};

/// A tar file whose entries have the same time stamp.
pub struct Archive {
    builder: Builder<Vec<u8>>,
    time: Timestamp,
}

impl Archive {
    /// An empty archive.
    pub fn new(time: Timestamp) -> Archive {
        Archive { builder: Builder::new(Vec::new()), time }
    }

    /// Adds a directory.
    pub fn directory(&mut self, path: &str, mode: u32) -> Result<()> {
        let mut header = self.header(EntryType::Directory, mode, 0)?;
        Ok(self.builder.append_data(&mut header, format!("{path}/"), std::io::empty())?)
    }

    /// Adds a regular file.
    pub fn file(&mut self, path: &str, mode: u32, content: &[u8]) -> Result<()> {
        let mut header = self.header(EntryType::Regular, mode, content.len())?;
        Ok(self.builder.append_data(&mut header, path, content)?)
    }

    /// Adds the program under its three names. Hard links, unlike symbolic ones, can be moved one by one.
    pub fn programs(&mut self, directory: &str, program: &[u8]) -> Result<()> {
        // A link can be extracted only together with its target. `etcdctl` is the one that scripts extract alone.
        let target = format!("{directory}/etcdctl");
        self.file(&target, 0o755, program)?;
        for name in ["etcd", "etcdutl"] {
            let mut header = self.header(EntryType::Link, 0o755, 0)?;
            self.builder.append_link(&mut header, format!("{directory}/{name}"), &target)?;
        }
        Ok(())
    }

    fn header(&self, kind: EntryType, mode: u32, size: usize) -> Result<Header> {
        let mut header = Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.time.as_second().try_into()?);
        header.set_size(size as u64);
        Ok(header)
    }

    /// The uncompressed file.
    pub fn finish(self) -> Result<Vec<u8>> {
        Ok(self.builder.into_inner()?)
    }
}

/// Compresses without a time stamp.
pub fn gzip(content: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    Ok(encoder.finish()?)
}

/// The SHA-256 digest in hexadecimal.
pub fn sha256(content: &[u8]) -> String {
    Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect()
}
