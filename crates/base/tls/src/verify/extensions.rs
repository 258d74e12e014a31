//! Parses certificate extensions.
//!
//! As in Go, a malformed extension that restricts the certificate is an error. A malformed informational one is
//! ignored.

use std::collections::HashSet;

use x509_parser::extensions::{ParsedExtension, X509Extension};

use super::Unreadable;
use super::alt_names::Names;
use super::constraints::Constraints;
use super::policies::Policies;

/// The parsed extensions. Absent ones have default values.
#[derive(Clone, Debug, Default)]
pub(super) struct Extensions {
    /// `None` without basic constraints.
    pub authority: Option<Authority>,
    /// True if a key usage is present and lacks `keyCertSign`.
    pub key_may_not_sign: bool,
    /// `None` if the certificate is valid for every purpose.
    pub purposes: Option<Purposes>,
    pub names: Names,
    /// The encoded alternative names.
    pub names_der: Option<Vec<u8>>,
    pub constraints: Option<Constraints>,
    pub policies: Policies,
    /// Identifiers of this certificate's key and of the key that signed it. Empty if there is none.
    pub subject_key_id: Vec<u8>,
    pub authority_key_id: Vec<u8>,
    /// The OID of an unsupported critical extension.
    pub unknown_critical: Option<String>,
}

/// Basic constraints.
#[derive(Clone, Copy, Debug)]
pub(super) struct Authority {
    pub is_ca: bool,
    /// The maximum number of intermediate CAs below this one.
    pub path_length: Option<u32>,
}

/// Extended key usage.
#[derive(Clone, Copy, Debug)]
pub(super) struct Purposes {
    pub server: bool,
    pub client: bool,
}

impl Extensions {
    pub fn read(extensions: &[X509Extension<'_>]) -> Result<Extensions, Unreadable> {
        let mut found = Extensions::default();
        let mut seen = HashSet::new();
        for extension in extensions {
            let oid = &extension.oid;
            if !seen.insert(oid) {
                return Err(Unreadable::new(format!("it has a duplicate extension {oid}")));
            }
            if !found.add(extension)? && extension.critical {
                found.unknown_critical = Some(oid.to_id_string());
            }
        }
        Ok(found)
    }

    /// Records an extension. Returns false if Go does not support it, or a part of it.
    fn add(&mut self, extension: &X509Extension<'_>) -> Result<bool, Unreadable> {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(basic) => {
                self.authority = Some(Authority { is_ca: basic.ca, path_length: basic.path_len_constraint });
            }
            // A key usage with no bits set is treated as absent.
            ParsedExtension::KeyUsage(usage) => self.key_may_not_sign = usage.flags != 0 && !usage.key_cert_sign(),
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let others = usage.code_signing || usage.email_protection || usage.time_stamping || usage.ocsp_signing;
                let lists_any = usage.server_auth || usage.client_auth || others || !usage.other.is_empty();
                if lists_any && !usage.any {
                    self.purposes = Some(Purposes { server: usage.server_auth, client: usage.client_auth });
                }
            }
            ParsedExtension::SubjectAlternativeName(names) => {
                self.names = Names::read(&names.general_names)?;
                self.names_der = Some(extension.value.to_vec());
                return Ok(!self.names.is_empty());
            }
            ParsedExtension::NameConstraints(constraints) => {
                let (constraints, is_complete) = Constraints::read(constraints, extension.value)?;
                self.constraints = Some(constraints);
                return Ok(is_complete);
            }
            ParsedExtension::CertificatePolicies(policies) => self.policies.list(policies)?,
            ParsedExtension::PolicyMappings(mappings) => self.policies.map(mappings),
            ParsedExtension::PolicyConstraints(constraints) => self.policies.constrain(constraints),
            ParsedExtension::InhibitAnyPolicy(inhibit) => self.policies.inhibit_any(inhibit.skip_certs),
            ParsedExtension::SubjectKeyIdentifier(key) => self.subject_key_id = key.0.to_vec(),
            ParsedExtension::AuthorityKeyIdentifier(key) => {
                self.authority_key_id = key.key_identifier.as_ref().map(|key| key.0.to_vec()).unwrap_or_default();
            }
            ParsedExtension::CRLDistributionPoints(_) | ParsedExtension::AuthorityInfoAccess(_) => {}
            ParsedExtension::ParseError { .. } if restricts(extension) => {
                return Err(Unreadable::new(format!("its extension {} is malformed", extension.oid)));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Whether the extension restricts the certificate: key usage, extended key usage, alternative names, basic
/// constraints, name constraints or any policy extension (RFC 5280, section 4.2.1).
fn restricts(extension: &X509Extension<'_>) -> bool {
    const RESTRICTING: [u8; 9] = [15, 17, 19, 30, 32, 33, 36, 37, 54];
    matches!(extension.oid.as_bytes(), [0x55, 0x1d, last] if RESTRICTING.contains(last))
}
