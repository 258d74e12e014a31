//! Distinguished names: the subject and the issuer of a certificate.

use std::fmt::Write;

use x509_parser::asn1_rs::{Any, FromDer, Tag};
use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::oid_registry::OID_X509_COMMON_NAME;
use x509_parser::x509::X509Name;

/// A distinguished name, with its encoding for comparison and its text for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Name {
    /// Names are equal if their encodings are.
    pub der: Vec<u8>,
    /// The components in reverse order, as Go prints them: `CN=node1,O=etcd`. Empty for an empty name.
    pub text: String,
    /// The common name, or empty if there is none. As in Go, the last of several is used.
    pub common_name: String,
}

impl Name {
    /// Returns `None` if the name is malformed or an attribute is not a string.
    pub fn read(name: &X509Name<'_>) -> Option<Name> {
        // The parser stops at a malformed component and silently drops the rest.
        let (rest, _) = Any::from_der(name.as_raw()).ok()?;
        if !rest.is_empty() {
            return None;
        }
        let mut parts = Vec::new();
        let mut common_name = String::new();
        for set in name.iter_rdn() {
            let mut part = String::new();
            for attribute in set.iter() {
                let value = text(attribute.attr_value())?;
                let oid = attribute.attr_type();
                if !part.is_empty() {
                    part.push('+');
                }
                match oid2abbrev(oid, oid_registry()) {
                    Ok(abbreviation) => part.push_str(abbreviation),
                    Err(_) => part.push_str(&oid.to_id_string()),
                }
                part.push('=');
                part.push_str(&escaped(&value));
                if *oid == OID_X509_COMMON_NAME {
                    common_name = value;
                }
            }
            parts.push(part);
        }
        parts.reverse();
        Some(Name { der: name.as_raw().to_vec(), text: parts.join(","), common_name })
    }
}

/// Decodes the string types that Go supports. T.61 is read as Latin-1, and BMP strings must not contain surrogates.
fn text(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::NumericString => {
            std::str::from_utf8(value.data).ok().map(str::to_owned)
        }
        Tag::T61String => Some(value.data.iter().map(|byte| char::from(*byte)).collect()),
        Tag::BmpString => {
            let (units, odd) = value.data.as_chunks::<2>();
            let units = units.strip_suffix(&[[0, 0]]).unwrap_or(units);
            let text = units.iter().map(|unit| char::from_u32(u16::from_be_bytes(*unit).into())).collect();
            if odd.is_empty() { text } else { None }
        }
        _ => None,
    }
}

/// Escapes special characters. Names appear in logs, where a line break could forge a record.
fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for character in value.chars() {
        match character {
            ',' | '+' | '"' | '\\' | '<' | '>' | ';' => text.extend(['\\', character]),
            _ if character.is_control() => _ = write!(text, "{}", character.escape_default()),
            _ => text.push(character),
        }
    }
    text
}
