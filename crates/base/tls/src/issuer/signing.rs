//! Signs a certificate with the exact name of its authority.
//!
//! rcgen keeps one value for each attribute of a name, but a company's authority often has several `DC` or `OU`. The
//! name is therefore replaced in the encoded certificate, which is then signed again.

use super::Issuer;
use crate::holder::parsed;
use crate::setup_error::SetupError;
use rcgen::{CertificateParams, KeyPair, SigningKey};
use rustls::pki_types::CertificateDer;

/// The position of the issuer in a `TBSCertificate` of version 3 (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;

impl Issuer {
    pub(super) fn certify(
        &self,
        parameters: &CertificateParams,
        key: &KeyPair,
    ) -> Result<CertificateDer<'static>, SetupError> {
        let draft = parameters.signed_by(key, &self.signer).map_err(SetupError::generate)?;
        let own = parsed(&self.chain[0]).expect("it has been parsed before");

        let mut parts = elements(draft.der());
        let [content, _algorithm, signature] = &mut parts[..] else { unreachable!("a certificate has three parts") };
        let mut fields = elements(content);
        fields[ISSUER_FIELD] = own.subject().as_raw().to_vec();
        *content = sequence(&fields);

        let signed = self.signer.key().sign(content).map_err(SetupError::generate)?;
        *signature = yasna::construct_der(|writer| writer.write_bitvec_bytes(&signed, 8 * signed.len()));
        Ok(sequence(&parts).into())
    }
}

/// The encoded elements of a sequence.
fn elements(sequence: &[u8]) -> Vec<Vec<u8>> {
    let elements = yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|element| element.read_der()));
    elements.expect("rcgen writes DER")
}

/// The reverse of [`elements`].
fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|sequence| elements.iter().for_each(|element| sequence.next().write_der(element)));
    })
}
