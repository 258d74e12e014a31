//! Serial numbers of certificates.

use std::fmt;

use super::Unreadable;

/// A serial number: big-endian bytes without leading zeros.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Serial(Vec<u8>);

impl Serial {
    /// Parses a certificate's serial number. As in Go, it must be non-negative and minimally encoded.
    pub fn read(bytes: &[u8]) -> Result<Serial, Unreadable> {
        match bytes {
            [] => Err(Unreadable::new("its serial number is empty")),
            [0x80..=0xff, ..] => Err(Unreadable::new("its serial number is negative")),
            [0, 0..=0x7f, ..] => Err(Unreadable::new("its serial number has redundant leading zeros")),
            _ => Ok(Serial::listed(bytes)),
        }
    }

    /// Parses a serial number in a revocation list. Some CAs omit the zero byte before a set high bit, which makes the
    /// number negative. It still identifies the certificate with these bytes.
    pub fn listed(bytes: &[u8]) -> Serial {
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        Serial(bytes[zeros..].to_vec())
    }
}

/// Hexadecimal with two digits per byte, as in etcd's messages.
impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("00");
        }
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}
