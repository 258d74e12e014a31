//! Subject alternative names.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use x509_parser::extensions::GeneralName;

use super::Unreadable;
use super::refusal::truncated;

/// Subject alternative names by type. Other types are ignored.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    pub dns: Vec<String>,
    pub ip: Vec<IpAddr>,
    pub email: Vec<String>,
    pub uri: Vec<String>,
}

impl Names {
    pub fn read(general: &[GeneralName<'_>]) -> Result<Names, Unreadable> {
        let mut names = Names::default();
        for name in general {
            match name {
                GeneralName::DNSName(name) => names.dns.push(ascii(name)?),
                GeneralName::RFC822Name(name) => names.email.push(ascii(name)?),
                GeneralName::URI(name) => names.uri.push(ascii(name)?),
                GeneralName::IPAddress(bytes) => names.ip.push(address(bytes)?),
                GeneralName::Invalid(tag, _) if matches!(tag.0, 1 | 2 | 6) => {
                    return Err(Unreadable::new("one of its names is not ASCII"));
                }
                _ => {}
            }
        }
        Ok(names)
    }

    pub fn is_empty(&self) -> bool {
        self.dns.is_empty() && self.ip.is_empty() && self.email.is_empty() && self.uri.is_empty()
    }

    /// The hosts that the certificate is valid for, formatted for error messages.
    pub fn hosts(&self) -> Vec<String> {
        let dns = self.dns.iter().map(|name| truncated(&name.escape_default().to_string()));
        dns.chain(self.ip.iter().map(IpAddr::to_string)).collect()
    }
}

/// Names must be ASCII. Internationalized names use Punycode (`xn--...`).
pub(super) fn ascii(name: &str) -> Result<String, Unreadable> {
    if name.is_ascii() { Ok(name.to_owned()) } else { Err(Unreadable::new("one of its names is not ASCII")) }
}

fn address(bytes: &[u8]) -> Result<IpAddr, Unreadable> {
    if let Ok(bytes) = <[u8; 4]>::try_from(bytes) {
        return Ok(Ipv4Addr::from(bytes).into());
    }
    match <[u8; 16]>::try_from(bytes) {
        Ok(bytes) => Ok(Ipv6Addr::from(bytes).into()),
        Err(_) => Err(Unreadable::new(format!("one of its IP addresses has {} bytes", bytes.len()))),
    }
}
