//! A lenient PEM parser, and a writer for certificates.

use crate::unreadable::Unreadable;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use std::collections::BTreeSet;

const NO_END: &str = "its END line is missing";

/// The contents of all blocks with one of `labels`, such as `CERTIFICATE`, in file order.
///
/// Other blocks and surrounding text are skipped. As in Go, blocks may have headers, and a block that is interrupted by
/// the next BEGIN line is ignored. Unlike in Go, lines may be indented, and may begin with the byte order mark of a
/// joined file.
pub(crate) fn blocks(bytes: &[u8], labels: &[&str]) -> Vec<Result<Vec<u8>, Unreadable>> {
    let file = syntax::text::decode_lossy(bytes);
    if hides_a_block(bytes, &file) {
        return vec![Err(Unreadable::new("it mixes encodings, or lacks a byte order mark; save all of it as UTF-8"))];
    }

    let mut blocks = Vec::new();
    let mut open: Option<(&str, String)> = None;

    for line in file.split('\n') {
        // Joining files without a final line break puts two markers on one line.
        let (end, begin) = line.split_at(joint(line).unwrap_or(line.len()));
        for line in [end, begin] {
            let line = line.trim_start_matches('\u{feff}').trim_ascii();
            if let Some(line) = line.strip_prefix("-----BEGIN ") {
                let label = labels.iter().find(|label| line.strip_suffix("-----") == Some(label));
                open = label.map(|label| (*label, String::new()));
            } else if let Some(line) = line.strip_prefix("-----END ") {
                let closed = open.take_if(|(label, _)| line.strip_suffix("-----") == Some(label));
                blocks.extend(closed.map(|(_, text)| decode(&text)));
            } else if let Some((_, text)) = &mut open
                && !line.contains(':')
            {
                text.extend(line.split_ascii_whitespace());
            }
        }
    }

    blocks.extend(open.map(|_| Err(Unreadable::new(NO_END))));
    blocks
}

/// Whether the bytes have a block that their text lacks. A revocation list that was appended in another encoding would
/// otherwise be overlooked.
fn hides_a_block(bytes: &[u8], text: &str) -> bool {
    const MARKER: &str = "-----BEGIN ";
    let ascii: String = bytes.iter().filter(|byte| **byte != 0).map(|byte| char::from(*byte)).collect();
    ascii.matches(MARKER).count() > text.matches(MARKER).count()
}

/// The offset of a BEGIN marker that follows an END marker.
fn joint(line: &str) -> Option<usize> {
    line.find("----------BEGIN ").map(|at| at + "-----".len())
}

/// Like [`blocks`], for certificates. As in Go, malformed blocks are skipped, unless there is no other. A file that
/// ends within a block is refused, because it may be a replacement that is not completely written.
pub(crate) fn certificates(bytes: &[u8], labels: &[&str]) -> Result<Vec<Vec<u8>>, Unreadable> {
    let blocks = blocks(bytes, labels);
    let has_valid = blocks.iter().any(Result::is_ok) && blocks.last() != Some(&Err(Unreadable::new(NO_END)));
    for (number, block) in (1..).zip(&blocks) {
        match block.as_ref().map_err(|error| error.clone().within(&format!("certificate {number}"))) {
            Err(error) if has_valid => warn_once(error.to_string()),
            Err(error) => return Err(error),
            Ok(_) => {}
        }
    }
    Ok(blocks.into_iter().flatten().collect())
}

/// A file that has just changed is parsed for every handshake.
fn warn_once(error: String) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if LOGGED.lock().insert(error.clone()) {
        tracing::warn!(error, "skipped a malformed certificate in a PEM file");
    }
}

/// A certificate as a PEM block.
pub(crate) fn encode(certificate: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = certificate.chunks(48).map(|part| STANDARD.encode(part) + "\n").collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

fn decode(text: &str) -> Result<Vec<u8>, Unreadable> {
    STANDARD.decode(text).map_err(|error| Unreadable::new(format!("it is not base64: {error}")))
}

#[cfg(test)]
mod tests {
    use super::blocks;

    /// The contents of each `CRL` block, or `None` for a malformed block.
    fn found(file: &str) -> Vec<Option<Vec<u8>>> {
        blocks(file.as_bytes(), &["CRL"]).into_iter().map(Result::ok).collect()
    }

    #[test]
    fn utf_16_is_accepted() {
        let text = "\u{feff}-----BEGIN CRL-----\r\nAQID\r\n-----END CRL-----\r\n".repeat(2);
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            let file: Vec<u8> = text.encode_utf16().flat_map(encode).collect();
            assert_eq!(blocks(&file, &["CRL"]), [Ok(vec![1, 2, 3]), Ok(vec![1, 2, 3])]);
        }
    }

    #[test]
    fn a_block_in_a_second_encoding_is_an_error() {
        let text = "-----BEGIN CRL-----\nAQID\n-----END CRL-----\n";
        let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for parts in [[text.as_bytes(), &wide], [&wide, text.as_bytes()]] {
            assert!(matches!(blocks(&parts.concat(), &["CRL"])[..], [Err(_)]));
        }
        assert_eq!(found(&format!("{text}\0")), [Some(vec![1, 2, 3])]);
    }

    #[test]
    fn formatting_variations_are_accepted() {
        let one = Some(vec![1, 2, 3]);
        for file in [
            "-----BEGIN CRL-----\nAQID\n-----END CRL-----\n",
            "-----BEGIN CRL-----\r\nAQID\r\n-----END CRL-----\r\n",
            "-----BEGIN CRL-----\nAQID\n-----END CRL-----",
            "\u{feff}-----BEGIN CRL-----\nAQID\n-----END CRL-----",
            "  -----BEGIN CRL-----\n  AQ\n\n  ID\n  -----END CRL-----  \n",
            "subject=CN = node\n-----BEGIN CRL-----\nAQID\n-----END CRL-----\nissuer=?",
            "-----BEGIN CRL-----\nMade: today\n\nAQID\n-----END CRL-----\n",
            "-----BEGIN KEY-----\n????\n-----END KEY-----\n-----BEGIN CRL-----\nAQID\n-----END CRL-----\n",
            "-----BEGIN CRL-----\nAQ\n-----BEGIN CRL-----\nAQID\n-----END CRL-----\n",
        ] {
            assert_eq!(found(file), std::slice::from_ref(&one), "{file}");
        }
        assert_eq!(found("-----BEGIN CRL-----\nAQI\n-----END CRL-----\n"), [None]);
        assert_eq!(found("-----BEGIN CRL-----\nAQID\n-----END KEY-----\n"), [None]);
        assert_eq!(found("-----BEGIN CRL-----\nAQID"), [None]);
        assert_eq!(found("-----END CRL-----\n-----BEGIN \n-----BEGIN KEY-----\nAQID\n"), []);
        let joined = "-----BEGIN CRL-----\nAQID\n-----END CRL-----".repeat(2);
        assert_eq!(found(&joined), [one.clone(), one]);
        assert_eq!(found(""), []);
    }
}
