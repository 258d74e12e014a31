//! A lenient PEM parser.

use crate::verify::Unreadable;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The contents of all blocks with one of `labels`, such as `CERTIFICATE`, in file order.
///
/// Other blocks and surrounding text are skipped. As in Go, blocks may have headers, and a block that is interrupted by
/// the next BEGIN line is ignored. Unlike in Go, lines may be indented, and a byte order mark may come first.
pub(crate) fn blocks(bytes: &[u8], labels: &[&str]) -> Vec<Result<Vec<u8>, Unreadable>> {
    let mut blocks = Vec::new();
    let mut open: Option<(&str, Vec<u8>)> = None;
    for line in bytes.split(|byte| *byte == b'\n') {
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii();
        if let Some(line) = line.strip_prefix(b"-----BEGIN ") {
            let label = labels.iter().find(|label| line.strip_suffix(b"-----") == Some(label.as_bytes()));
            open = label.map(|label| (*label, Vec::new()));
        } else if let Some(line) = line.strip_prefix(b"-----END ") {
            let closed = open.take_if(|(label, _)| line.strip_suffix(b"-----") == Some(label.as_bytes()));
            blocks.extend(closed.map(|(_, text)| decode(&text)));
        } else if let Some((_, text)) = &mut open
            && !line.contains(&b':')
        {
            text.extend(line.iter().filter(|byte| !byte.is_ascii_whitespace()));
        }
    }
    blocks.extend(open.map(|_| Err(Unreadable::new("its END line is missing"))));
    blocks
}

fn decode(text: &[u8]) -> Result<Vec<u8>, Unreadable> {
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
        assert_eq!(found(""), []);
    }
}
