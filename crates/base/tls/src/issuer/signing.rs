//! Signs a certificate with the exact name of its authority.
//!
//! rcgen keeps one value for each attribute of a name, but a company's authority often has several `DC` or `OU`. The
//! name is therefore replaced in the encoded certificate, which is then signed again.

use super::Issuer;
use crate::holder::parsed;
use crate::setup_error::SetupError;
use rcgen::{CertificateParams, KeyPair, SigningKey};
use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{Any, FromDer};

const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;
/// The position of the issuer in a `TBSCertificate` of version 3 (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;

impl Issuer {
    pub(super) fn certify(
        &self,
        parameters: &CertificateParams,
        key: &KeyPair,
    ) -> Result<CertificateDer<'static>, SetupError> {
        let draft = parameters.signed_by(key, &self.signer).map_err(SetupError::generate)?;
        let (own, parts) = (parsed(&self.chain[0]).expect("it has been parsed before"), elements(draft.der()));
        let mut fields = elements(parts[0]);
        fields[ISSUER_FIELD] = own.subject().as_raw();
        let signed = tagged(SEQUENCE, &fields);
        let signature = self.signer.key().sign(&signed).map_err(SetupError::generate)?;
        Ok(tagged(SEQUENCE, &[&signed, parts[1], &tagged(BIT_STRING, &[&[0], &signature])]).into())
    }
}

/// The encoded elements of a sequence.
fn elements(sequence: &[u8]) -> Vec<&[u8]> {
    let mut rest = Any::from_der(sequence).expect("rcgen writes DER").1.data;
    std::iter::from_fn(|| rest.split_off(..rest.len() - Any::from_der(rest).ok()?.0.len())).collect()
}

fn tagged(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let long_form = (content.len() >= 0x80).then_some(0x80 | length.len() as u8);
    [tag].into_iter().chain(long_form).chain(length).chain(content).collect()
}
