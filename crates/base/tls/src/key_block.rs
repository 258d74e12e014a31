//! Key files for uses other than TLS.

use crate::pem;
use crate::unreadable::Unreadable;
use crate::verify::CertificateInfo;

/// A key from a PEM file. It is not validated.
pub struct KeyBlock {
    /// The label of the block, such as `RSA PRIVATE KEY`.
    pub label: String,
    /// The content of the block. For a certificate, its public key.
    pub der: Vec<u8>,
}

impl KeyBlock {
    /// The first block with any label. The curve parameters that OpenSSL writes before a key are skipped.
    ///
    /// # Errors
    /// If there is no block, or it is malformed or encrypted.
    pub fn first(file: &[u8]) -> Result<KeyBlock, Unreadable> {
        let text = syntax::text::decode_lossy(file);
        let missing = || Unreadable::new("it holds no key in PEM format (no \"-----BEGIN\")");
        let mut blocks = text.split("-----BEGIN ").skip(1).filter_map(|block| block.split_once("-----"));
        let (label, body) = blocks.find(|(label, _)| *label != "EC PARAMETERS").ok_or_else(missing)?;
        if label.starts_with("ENCRYPTED") || body.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(Unreadable::new("the private key is encrypted; store it without a passphrase, as for etcd"));
        }
        let der = pem::blocks(file, &[label]).into_iter().next().ok_or_else(missing)??;
        let certificate = CertificateInfo::of(&der.as_slice().into());
        Ok(KeyBlock { label: label.to_owned(), der: certificate.map_or(der, |info| info.public_key.to_vec()) })
    }
}

#[cfg(test)]
mod tests {
    use super::KeyBlock;

    fn block(label: &str, body: &str) -> String {
        format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
    }

    #[test]
    fn curve_parameters_are_skipped() {
        let file = block("EC PARAMETERS", "AAAA") + &block("ANY KEY", "AQID") + &block("ANY KEY", "AAAA");
        let key = KeyBlock::first(file.as_bytes()).unwrap();
        assert_eq!((key.label.as_str(), key.der), ("ANY KEY", vec![1, 2, 3]));
    }

    #[test]
    fn encrypted_keys_are_refused() {
        for file in [block("ENCRYPTED PRIVATE KEY", "AQID"), block("EC PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nAQID")] {
            assert!(KeyBlock::first(file.as_bytes()).is_err_and(|error| error.to_string().contains("passphrase")));
        }
    }
}
