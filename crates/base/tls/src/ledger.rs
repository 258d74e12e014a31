//! Which holders have got certificates, and which are revoked.
//!
//! A ledger only grows, so copies can be merged in any order. A file has lines such as `issued/host/m1/7` and
//! `revoked/client/app/0`. In the cluster, each revocation is an empty role, because etcd carries roles unchanged.

use crate::files::{self, PEM_BYTES_MAX};
use crate::holder::{Holder, HolderKind};
use crate::setup_error::SetupError;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The name of a ledger's file.
pub const LEDGER_FILE: &str = "ledger";
/// An empty role that marks a user with a password as the holder of certificates.
pub const HOLDER_ROLE: &str = "quorate/certificates";
const REMEDY: &str =
    "Replace the file by the tls/ledger of a member. If you delete it, only the cluster has the revocations";
const ROLE_PREFIX: &str = "quorate/revoked/";

/// The highest generation of each name.
type Generations = BTreeMap<(HolderKind, String), u64>;

/// The holders of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    issued: Generations,
    revoked: Generations,
}

impl Holder {
    /// The name of the role that revokes it.
    pub fn revocation(&self) -> String {
        format!("{ROLE_PREFIX}{self}")
    }

    /// The holder that a role with this name revokes.
    pub fn revoked_by(role: &[u8]) -> Option<Holder> {
        Holder::parse(str::from_utf8(role.strip_prefix(ROLE_PREFIX.as_bytes())?).ok()?)
    }
}

impl Ledger {
    /// Reads a file. A missing one is empty.
    ///
    /// # Errors
    /// If it is unreadable or empty, or has an unknown line.
    pub fn read(path: &Path) -> Result<Ledger, SetupError> {
        if path.try_exists().is_ok_and(|exists| !exists) {
            return Ok(Ledger::default());
        }
        let bytes = files::read(path, PEM_BYTES_MAX)?;
        if bytes.is_empty() {
            return Err(SetupError::invalid(path, format!("it is empty. {REMEDY}")));
        }
        Ledger::parse(path, &bytes)
    }

    /// Parses the content of the file at `path`.
    ///
    /// # Errors
    /// If it has an unknown line.
    pub fn parse(path: &Path, bytes: &[u8]) -> Result<Ledger, SetupError> {
        let mut ledger = Ledger::default();
        for (number, line) in (1..).zip(syntax::text::decode_lossy(bytes).lines()) {
            match line.trim().split_once('/').map(|(state, holder)| (state, Holder::parse(holder))) {
                Some(("issued", Some(holder))) => ledger.issue(holder),
                Some(("revoked", Some(holder))) => ledger.revoke(holder),
                _ if line.trim().is_empty() => {}
                _ => return Err(SetupError::invalid(path, format!("line {number} is damaged. {REMEDY}"))),
            }
        }
        Ok(ledger)
    }

    /// The revocations among these names of roles.
    pub fn of_roles(roles: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Ledger {
        let mut ledger = Ledger::default();
        roles.into_iter().filter_map(|role| Holder::revoked_by(role.as_ref())).for_each(|it| ledger.revoke(it));
        ledger
    }

    /// Records that a holder has a certificate.
    pub fn issue(&mut self, holder: Holder) {
        raise(&mut self.issued, holder);
    }

    /// Revokes a holder and its earlier generations. The user root is exempt, because the operator needs it.
    pub fn revoke(&mut self, holder: Holder) {
        if (holder.kind, &*holder.name) != (HolderKind::Client, "root") {
            raise(&mut self.revoked, holder);
        }
    }

    /// Drops the hosts that have got certificates, for a cluster with another peer authority.
    pub fn forget_hosts(&mut self) {
        self.issued.retain(|(kind, _), _| *kind != HolderKind::Host);
    }

    /// Adds all entries of `other`.
    pub fn merge(&mut self, other: &Ledger) {
        holders(&other.issued).for_each(|holder| self.issue(holder));
        other.revocations().for_each(|holder| self.revoke(holder));
    }

    /// Whether its certificates must be refused.
    pub fn is_revoked(&self, holder: &Holder) -> bool {
        self.revoked.get(&(holder.kind, holder.name.clone())).is_some_and(|last| holder.generation <= *last)
    }

    /// The last revoked holder of each name.
    pub fn revocations(&self) -> impl Iterator<Item = Holder> {
        holders(&self.revoked)
    }

    /// The holders of a kind that have a certificate and are not revoked.
    pub fn valid(&self, kind: HolderKind) -> impl Iterator<Item = Holder> {
        holders(&self.issued).filter(move |holder| holder.kind == kind && !self.is_revoked(holder))
    }

    /// The valid holder of this name. Without one, it is the next. Generation 0 means that none was ever revoked.
    pub fn current(&self, kind: HolderKind, name: &str) -> Holder {
        let key = (kind, name.to_owned());
        let next = self.revoked.get(&key).map_or(0, |last| last.saturating_add(1));
        Holder { kind, generation: self.issued.get(&key).map_or(next, |issued| next.max(*issued)), name: key.1 }
    }
}

/// The content of its file.
impl fmt::Display for Ledger {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        holders(&self.issued).try_for_each(|holder| writeln!(out, "issued/{holder}"))?;
        self.revocations().try_for_each(|holder| writeln!(out, "revoked/{holder}"))
    }
}

fn raise(generations: &mut Generations, Holder { kind, name, generation }: Holder) {
    let highest = generations.entry((kind, name)).or_default();
    *highest = generation.max(*highest);
}

fn holders(generations: &Generations) -> impl Iterator<Item = Holder> {
    generations.iter().map(|((kind, name), &generation)| Holder { kind: *kind, name: name.clone(), generation })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_covers_earlier_generations_of_one_name_and_survives_a_merge() {
        let roles = ["app", "quorate/revoked/client/app/1", "quorate/revoked/client/root/0", "quorate/revoked/x"];
        let mut ledger = Ledger::of_roles(roles);
        ledger.merge(&Ledger::of_roles(["quorate/revoked/client/app/0"]));
        let holders = ["client/app/0", "client/app/1", "client/app/2", "host/app/0", "client/root/0"];
        assert_eq!(holders.map(|it| ledger.is_revoked(&Holder::parse(it).unwrap())), [true, true, false, false, false]);

        ledger.issue(ledger.current(HolderKind::Client, "app"));
        assert_eq!(ledger.to_string(), "issued/client/app/2\nrevoked/client/app/1\n");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, ledger.to_string()).unwrap();
        assert_eq!(Ledger::read(file.path()).unwrap(), ledger);
        std::fs::write(&file, "\nrevoked/client/app").unwrap();
        assert!(Ledger::read(file.path()).unwrap_err().to_string().contains("line 2 is damaged"));
    }
}
