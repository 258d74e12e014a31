//! Certificate policies (RFC 5280, section 4.2.1.4).
//!
//! They matter only if a CA requires explicit policies in the certificates below it.

use std::collections::{HashMap, HashSet};

use x509_parser::extensions::{PolicyConstraints, PolicyInformation, PolicyMappings};

use super::Unreadable;

/// The identifier of a policy, as encoded.
pub(super) type Id = Vec<u8>;

/// `anyPolicy`: 2.5.29.32.0.
pub(super) const ANY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// The policy extensions of one certificate.
#[derive(Clone, Debug, Default)]
pub(super) struct Policies {
    pub listed: HashSet<Id>,
    /// Maps each issuer policy to the equivalent subject policies.
    pub mapped: HashMap<Id, HashSet<Id>>,
    /// The number of further certificates after which each constraint applies.
    pub require_explicit: Option<u32>,
    pub inhibit_mapping: Option<u32>,
    pub inhibit_any: Option<u32>,
}

impl Policies {
    pub fn list(&mut self, policies: &[PolicyInformation<'_>]) -> Result<(), Unreadable> {
        self.listed = policies.iter().map(|policy| policy.policy_id.as_bytes().to_vec()).collect();
        if self.listed.len() < policies.len() {
            return Err(Unreadable::new("it lists a policy twice"));
        }
        Ok(())
    }

    pub fn map(&mut self, mappings: &PolicyMappings<'_>) {
        for pair in &mappings.mappings {
            let [issuer, subject] = [&pair.issuer_domain_policy, &pair.subject_domain_policy];
            self.mapped.entry(issuer.as_bytes().to_vec()).or_default().insert(subject.as_bytes().to_vec());
        }
    }

    pub fn constrain(&mut self, constraints: &PolicyConstraints) {
        self.require_explicit = constraints.require_explicit_policy;
        self.inhibit_mapping = constraints.inhibit_policy_mapping;
    }

    pub fn inhibit_any(&mut self, after: u32) {
        self.inhibit_any = Some(after);
    }

    pub fn maps_any(&self) -> bool {
        self.mapped.iter().any(|(issuer, subjects)| issuer == ANY || subjects.contains(ANY))
    }
}
