//! Builds a chain from a certificate to a trusted root, as Go's `Certificate.Verify` does.

use rustls::pki_types::{CertificateDer, UnixTime};

use super::certificate::Certificate;
use super::refusal::truncated;
use super::{Refusal, Roots, policy_path, signature};

/// The maximum number of signature checks per search, as in Go. Each link needs one, so this also bounds the chain's
/// length.
const SIGNATURES_MAX: usize = 100;
/// The maximum number of comparisons between names and name constraints. Go needs no limit, since it sorts them first.
const COMPARISONS_MAX: usize = 1_000_000;

/// The role in which a certificate is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// A server certificate.
    Server,
    /// A client certificate.
    Client,
}

/// Verifies that a chain leads from `leaf` to one of `roots`, through any of `intermediates`.
///
/// `leaf` and `intermediates` are what the other side has sent. Their order does not matter.
pub fn chain(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &Roots,
    usage: Usage,
    now: UnixTime,
) -> Result<(), Refusal> {
    path(leaf, intermediates, roots, usage, now).map(drop)
}

/// Like [`chain`], and returns the valid chain from the leaf to the root.
pub(crate) fn path(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &Roots,
    usage: Usage,
    now: UnixTime,
) -> Result<Vec<CertificateDer<'static>>, Refusal> {
    let leaf = Certificate::read(leaf)?;
    let mut known: Vec<Certificate> = Vec::new();
    for der in intermediates {
        let certificate = Certificate::read(der)?;
        if !known.iter().any(|earlier| earlier.der == certificate.der) {
            known.push(certificate);
        }
    }
    let mut search = Search {
        roots: roots.certificates(),
        intermediates: &known,
        usage,
        now: now.as_secs().try_into().unwrap_or(i64::MAX),
        signatures: 0,
        comparisons: 0,
        refused: None,
    };
    search.check_validity(&leaf)?;
    if roots.contains(&leaf) {
        return search.check_purpose(&[&leaf]).map(|()| vec![leaf.der.clone().into()]);
    }
    let mut path = vec![&leaf];
    let result = search.find_issuer(&leaf, &mut path);
    // The error of a complete chain is more informative than that of a dead end.
    result.map_err(|dead_end| search.refused.unwrap_or(dead_end))?;
    Ok(path.iter().map(|certificate| certificate.der.clone().into()).collect())
}

/// A depth-first search that stops at the first valid chain.
struct Search<'a> {
    roots: &'a [Certificate],
    intermediates: &'a [Certificate],
    usage: Usage,
    /// Seconds since 1970.
    now: i64,
    /// Work counters for the limits.
    signatures: usize,
    comparisons: usize,
    /// Why the first complete chain was refused.
    refused: Option<Refusal>,
}

impl<'a> Search<'a> {
    /// Searches for issuers of `last`, the end of `path`.
    fn find_issuer(&mut self, last: &'a Certificate, path: &mut Vec<&'a Certificate>) -> Result<(), Refusal> {
        let roots = candidates(self.roots, last).into_iter().map(|parent| (parent, true));
        let intermediates = candidates(self.intermediates, last).into_iter().map(|parent| (parent, false));
        let mut first = None;
        for (parent, is_root) in roots.chain(intermediates) {
            self.signatures += 1;
            if self.signatures > SIGNATURES_MAX {
                return Err(Refusal::TooComplex { certificate: path[0].label(), limit: "more than 100 signatures" });
            }
            // Cross-signed CAs can form a cycle.
            if path.iter().any(|certificate| is_same_authority(certificate, parent)) {
                continue;
            }
            match self.try_issuer(last, parent, is_root, path) {
                Ok(()) => return Ok(()),
                Err(refusal) => _ = first.get_or_insert(refusal),
            }
        }
        let certificate = last.label();
        Err(first.unwrap_or_else(|| {
            if last.issuer.der == last.subject.der {
                Refusal::SelfSigned { certificate }
            } else {
                Refusal::UnknownAuthority { certificate, issuer: truncated(&last.issuer.text) }
            }
        }))
    }

    /// Appends `parent` if it is a valid issuer of `last`, and continues from there.
    fn try_issuer(
        &mut self,
        last: &'a Certificate,
        parent: &'a Certificate,
        is_root: bool,
        path: &mut Vec<&'a Certificate>,
    ) -> Result<(), Refusal> {
        check_may_sign(parent, is_root, path.len() - 1)?;
        signature::check(last, parent)?;
        self.check_validity(parent)?;
        path.push(parent);
        let result = if is_root { self.finish(path) } else { self.find_issuer(parent, path) };
        result.inspect_err(|_| _ = path.pop())
    }

    /// Checks a complete chain, the leaf first.
    fn finish(&mut self, path: &[&Certificate]) -> Result<(), Refusal> {
        let result = self.check_complete(path);
        if let Err(refusal) = &result {
            self.refused.get_or_insert_with(|| refusal.clone());
        }
        result
    }

    fn check_complete(&mut self, path: &[&Certificate]) -> Result<(), Refusal> {
        if !policy_path::is_valid(path) {
            return Err(Refusal::Policy { certificate: path[0].label() });
        }
        self.check_purpose(path)?;
        self.check_names(path)
    }

    /// Checks that apply at every position in the chain.
    fn check_validity(&self, certificate: &Certificate) -> Result<(), Refusal> {
        let (not_before, not_after, now) = (certificate.not_before, certificate.not_after, self.now);
        if let Some(extension) = certificate.extensions.unknown_critical.clone() {
            return Err(Refusal::Extension { certificate: certificate.label(), extension });
        }
        if now < not_before {
            return Err(Refusal::NotYetValid { certificate: certificate.label(), not_before, now });
        }
        if now > not_after {
            return Err(Refusal::Expired { certificate: certificate.label(), not_after, now });
        }
        Ok(())
    }

    /// Checks extended key usage. A CA's usage also restricts the certificates below it.
    fn check_purpose(&self, path: &[&Certificate]) -> Result<(), Refusal> {
        for certificate in path.iter().rev() {
            let Some(purposes) = certificate.extensions.purposes else { continue };
            let (is_fitting, purpose) = match self.usage {
                Usage::Server => (purposes.server, "server"),
                Usage::Client => (purposes.client, "client"),
            };
            if !is_fitting {
                return Err(Refusal::Purpose { certificate: certificate.label(), purpose });
            }
        }
        Ok(())
    }

    /// A CA's name constraints apply to all certificates below it, including intermediates.
    fn check_names(&mut self, path: &[&Certificate]) -> Result<(), Refusal> {
        for (index, certificate) in path.iter().enumerate() {
            let names = &certificate.extensions.names;
            for authority in &path[index + 1..] {
                let Some(constraints) = &authority.extensions.constraints else { continue };
                self.comparisons += constraints.cost(names);
                if self.comparisons > COMPARISONS_MAX {
                    let limit = "more than 1000000 comparisons of names";
                    return Err(Refusal::TooComplex { certificate: certificate.label(), limit });
                }
                if let Some(name) = constraints.violation(names) {
                    let (certificate, authority) = (certificate.label(), authority.label());
                    return Err(Refusal::Constraint { certificate, name, authority });
                }
            }
        }
        Ok(())
    }
}

/// The possible issuers of `child`, likeliest first, to minimize signature checks.
fn candidates<'a>(certificates: &'a [Certificate], child: &Certificate) -> Vec<&'a Certificate> {
    let named = certificates.iter().filter(|parent| parent.subject.der == child.issuer.der);
    let mut candidates: Vec<_> = named.collect();
    let authority_key_id = &child.extensions.authority_key_id;
    candidates.sort_by_key(|parent| match &parent.extensions.subject_key_id {
        key if key == authority_key_id => 0,
        key if key.is_empty() || authority_key_id.is_empty() => 1,
        _ => 2,
    });
    candidates
}

/// Whether both have the same subject, key and alternative names. Their signatures may differ.
fn is_same_authority(one: &Certificate, other: &Certificate) -> bool {
    one.subject.der == other.subject.der
        && one.key.der == other.key.der
        && one.extensions.names_der == other.extensions.names_der
}

/// Checks that `parent` may sign certificates, with `below` intermediates under it.
///
/// A root of version 1 or 2 may sign, although it cannot have basic constraints.
fn check_may_sign(parent: &Certificate, is_root: bool, below: usize) -> Result<(), Refusal> {
    let may_sign = match parent.extensions.authority {
        Some(authority) => authority.is_ca,
        None => is_root && !parent.is_version_3,
    };
    if !may_sign || parent.extensions.key_may_not_sign {
        return Err(Refusal::NotAuthority { certificate: parent.label() });
    }
    match parent.extensions.authority.and_then(|authority| authority.path_length) {
        Some(allowed) if below > allowed as usize => {
            Err(Refusal::PathTooLong { certificate: parent.label(), allowed, found: below })
        }
        _ => Ok(()),
    }
}
