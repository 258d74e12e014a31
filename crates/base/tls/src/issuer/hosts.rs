//! The issuers of hosts. Each lets one host renew its own certificates, and issue no others.
//!
//! It is an intermediate authority with name constraints. Those do not limit a common name, which selects the user at
//! the client port, so there the extended key usage excludes clients. BoringSSL refuses constraints on addresses, and
//! an authority may allow no intermediate. The issuer can therefore also be a finished certificate, which the member
//! only installs.

use super::{
    AUTHORITY_LIFETIME, Issued, Issuer, Subject, authority_parameters, encode, leaf_parameters, suffixed, time,
};
use crate::holder::{Holder, HolderKind, parsed};
use crate::identity::Pair;

use crate::setup_error::SetupError;
use crate::verify::{CertificateInfo, Refusal};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CidrSubnet, GeneralSubtree, IsCa, KeyPair, NameConstraints};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};
use x509_parser::extensions::GeneralName;

/// The names by which a member is reached through a tunnel, or from its own machine.
pub const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// A kind of name that the constraints do not list is not limited. No host has these.
const PLACEHOLDERS: [&str; 2] = ["invalid", "0.0.0.0"];

/// The form of a URL's host in a certificate. `None` for a wildcard address or a unix socket.
pub fn host_name(host: &str) -> Option<String> {
    match host.parse::<IpAddr>() {
        Ok(address) => (!address.is_unspecified()).then(|| address.to_canonical().to_string()),
        Err(_) => Some(host.trim_end_matches('.').to_ascii_lowercase()).filter(|name| !name.is_empty()),
    }
}

/// What a host gets for one of its ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostIssuer {
    /// An intermediate authority for the peer port.
    Peer,
    /// One for the client port.
    Client,
    /// A finished certificate for the client port.
    Plain,
}

impl Issuer {
    /// The issuer of a host with these `names`. The `lifetime` applies only to a finished certificate below a company's
    /// authority. A constraint also permits subdomains, so the names of the `others` are excluded.
    ///
    /// # Errors
    /// If this authority has expired, or may not sign for these names.
    pub fn for_host(
        &self,
        holder: &Holder,
        names: &BTreeSet<String>,
        others: &BTreeSet<String>,
        kind: HostIssuer,
        lifetime: Duration,
    ) -> Result<Issuer, SetupError> {
        let (now, roots) = (SystemTime::now(), self.root_pem());
        // The constraints of a company's authority may exclude them.
        let loopback = LOOPBACK.map(str::to_owned).into_iter();
        let loopback =
            loopback.filter(|name| matches!(self.try_server(std::slice::from_ref(name), &roots), Ok(Ok(()))));
        let names: Vec<String> = names.union(&loopback.collect()).cloned().collect();
        let sign = |mut parameters: CertificateParams, key: KeyPair| {
            holder.add_to(&mut parameters.distinguished_name);
            parameters.not_after = parameters.not_after.min(self.not_after().into());
            parameters.use_authority_key_identifier_extension = true;
            parameters.extended_key_usages = vec![ServerAuth];
            parameters.extended_key_usages.extend((kind == HostIssuer::Peer).then_some(ClientAuth));
            let own = self.certify(&parameters, &key)?;
            let chain = [&own].into_iter().chain(&self.chain).cloned().collect();
            Ok::<_, SetupError>(Issuer { path: self.path.clone(), chain, signer: rcgen::Issuer::new(parameters, key) })
        };
        self.try_server(&names, &roots)?.map_err(|refusal| self.unable(&refusal))?;

        let finished = || {
            let lifetime = if self.is_generated() { AUTHORITY_LIFETIME } else { lifetime };
            let parameters = leaf_parameters(&format!("member {}", holder.name), &names, now, lifetime)?;
            sign(parameters, KeyPair::generate().map_err(SetupError::generate)?)
        };
        if kind == HostIssuer::Plain {
            return finished();
        }

        let key = KeyPair::generate().map_err(SetupError::generate)?;
        let mut parameters = authority_parameters(&suffixed("host authority", &key), now, AUTHORITY_LIFETIME);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.name_constraints = Some(constraints(&names, others));
        let intermediate = sign(parameters, key)?;
        match intermediate.try_server(&names, &roots)? {
            Ok(()) => Ok(intermediate),
            Err(Refusal::PathTooLong { .. }) => finished(),
            Err(refusal) => Err(self.unable(&refusal)),
        }
    }

    /// The host whose issuer this is.
    pub fn host(&self) -> Option<Holder> {
        Holder::of(&self.chain[0]).filter(|holder| holder.kind == HolderKind::Host)
    }

    /// Whether it is a finished certificate, which only the operator can renew.
    pub fn is_finished(&self) -> bool {
        parsed(&self.chain[0]).is_some_and(|own| !own.is_ca())
    }

    /// The names and addresses of its [host](Issuer::host).
    pub fn names(&self) -> BTreeSet<String> {
        let Some(own) = parsed(&self.chain[0]) else { return BTreeSet::new() };
        let permitted = own.name_constraints().ok().flatten().and_then(|it| it.value.permitted_subtrees.as_ref());
        let listed = own.subject_alternative_name().ok().flatten().map(|it| &it.value.general_names);
        let all = permitted.into_iter().flatten().map(|subtree| &subtree.base).chain(listed.into_iter().flatten());
        // In a constraint, an address is followed by its mask.
        let text = |name: &GeneralName<'_>| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            GeneralName::IPAddress(bytes) => {
                let long = bytes.first_chunk::<16>().map(|it| IpAddr::from(*it));
                Some(long.or_else(|| bytes.first_chunk::<4>().map(|it| IpAddr::from(*it)))?.to_string())
            }
            _ => None,
        };
        all.filter_map(text).filter(|name| !PLACEHOLDERS.contains(&&**name)).collect()
    }

    /// Checks that the certificates of its host are valid for those who trust the authorities in a PEM text.
    ///
    /// # Errors
    /// With the reason, if they are not.
    pub fn check_trusted(&self, trusted: &str) -> Result<(), SetupError> {
        self.try_server(&Vec::from_iter(self.names()), trusted)?.map_err(|refusal| self.unable(&refusal))
    }

    /// The verdict of a client on a certificate for these names, which is issued only in memory.
    fn try_server(&self, names: &[String], trusted: &str) -> Result<Result<(), Refusal>, SetupError> {
        let now = SystemTime::now();
        let subject = Subject { name: "a member".to_owned(), hosts: names.to_vec(), ..Subject::default() };
        let leaf = if self.is_finished() { self.chain[0].clone() } else { self.sign(&subject, now)?.0 };
        Ok(self.verify_with(trusted, &leaf, subject.usage(), now))
    }

    /// Writes a finished certificate to `pair`, unless that has it already.
    pub(super) fn install(&self, pair: &Pair, now: SystemTime) -> Result<Issued, SetupError> {
        let info = CertificateInfo::of(&self.chain[0]).map_err(|error| SetupError::invalid(&self.path, error))?;
        if time(info.not_after) < now {
            let reason = "it has expired; run `etcdutl cluster renew`, and copy this host's folder authority again";
            return Err(SetupError::invalid(&self.path, reason));
        }
        let is_new = !pair.read().is_ok_and(|(chain, _)| chain == self.links());
        if is_new {
            pair.write(&encode(&self.links()), self.signer.key())?;
        }
        Ok(Issued { is_new, renewal_due: None, not_after: time(info.not_after) })
    }
}

/// Whether a name is a subdomain of another.
pub fn is_below(name: &str, parent: &str) -> bool {
    name.strip_suffix(parent).is_some_and(|rest| rest.ends_with('.'))
}

fn constraints(names: &[String], others: &BTreeSet<String>) -> NameConstraints {
    let is_address = |name: &str| name.parse::<IpAddr>().is_ok();
    let missing = PLACEHOLDERS.into_iter().filter(|it| names.iter().all(|name| is_address(name) != is_address(it)));
    let subtree = |name: &str| match name.parse::<IpAddr>() {
        Ok(ip) => GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(ip, if ip.is_ipv4() { 32 } else { 128 })),
        Err(_) => GeneralSubtree::DnsName(name.to_owned()),
    };
    let permitted_subtrees = missing.map(subtree).chain(names.iter().map(|name| subtree(name))).collect();
    let is_excluded = |other: &&String| {
        names.iter().any(|own| is_below(other, own)) && !names.iter().any(|own| own == *other || is_below(own, other))
    };
    let excluded_subtrees = others.iter().filter(is_excluded).map(|name| subtree(name)).collect();
    NameConstraints { permitted_subtrees, excluded_subtrees }
}
