//! Downloads a snapshot from one member.

use quorate_client::Client;
use sha2::{Digest, Sha256};
use std::time::Duration;

/// Length of the SHA-256 after the data.
pub const HASH_BYTES: usize = 32;
/// Limits a download, because a fault may have stopped the member.
const TIMEOUT: Duration = Duration::from_secs(8);

/// How a download ended.
#[derive(Debug)]
pub enum Download {
    /// The whole snapshot.
    Complete(Vec<u8>),
    /// The bytes received before the error, possibly none.
    Interrupted(Vec<u8>),
    /// The member reported success, but the bytes do not match their hash.
    Damaged(Vec<u8>),
}

/// Asks this member for a snapshot.
pub async fn download(member: &Client) -> Download {
    let mut bytes = Vec::new();
    let received = tokio::time::timeout(TIMEOUT, receive(member, &mut bytes)).await;
    match received {
        _ if is_complete(&bytes) => Download::Complete(bytes),
        Ok(Ok(())) => Download::Damaged(bytes),
        Ok(Err(_)) | Err(_) => Download::Interrupted(bytes),
    }
}

async fn receive(member: &Client, bytes: &mut Vec<u8>) -> quorate_client::Result<()> {
    let mut snapshot = member.snapshot().await?;
    while let Some(piece) = snapshot.recv().await? {
        bytes.extend_from_slice(&piece.blob);
    }
    Ok(())
}

/// Whether the trailing bytes are the hash of the preceding data.
fn is_complete(bytes: &[u8]) -> bool {
    bytes.split_last_chunk::<HASH_BYTES>().is_some_and(|(data, hash)| Sha256::digest(data)[..] == hash[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_complete_only_with_all_its_bytes() {
        let data = vec![7; 1024];
        let mut whole = [&data[..], &Sha256::digest(&data)[..]].concat();
        assert!(is_complete(&whole));
        for length in [0, 31, 32, 512, 1024, 1055] {
            assert!(!is_complete(&whole[..length]), "{length}");
        }
        whole[100] ^= 1;
        assert!(!is_complete(&whole));
    }
}
