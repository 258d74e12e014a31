//! Validates the policies of a certificate chain (RFC 5280, section 6.1).

use std::collections::{HashMap, HashSet};

use super::certificate::Certificate;
use super::policies::{ANY, Id, Policies};

/// Whether `path`, from the leaf to the root, satisfies its policy constraints.
///
/// This is the algorithm of RFC 5280 as corrected by RFC 9618, for a caller that accepts every policy. The root's own
/// policies are ignored. Only the last level of the RFC's graph is kept: `valid` maps each valid policy to its expected
/// policy set. It is `None` after a certificate without policies.
pub(super) fn is_valid(path: &[&Certificate]) -> bool {
    let Some((_, below_root)) = path.split_last() else { return true };
    let Some((leaf, authorities)) = below_root.split_first() else { return true };
    let start = u32::try_from(below_root.len()).unwrap_or(u32::MAX).saturating_add(1);
    let (mut explicit, mut mapping, mut any) = (start, start, start);
    let mut valid = Some(HashMap::from([(ANY.to_vec(), HashSet::from([ANY.to_vec()]))]));

    for authority in authorities.iter().rev() {
        let policies = &authority.extensions.policies;
        let is_self_issued = authority.issuer.der == authority.subject.der;
        valid = next(valid, policies, any > 0 || is_self_issued);
        if explicit == 0 && valid.is_none() {
            return false;
        }
        if let Some(valid) = &mut valid {
            if mapping == 0 {
                valid.retain(|policy, _| !policies.mapped.contains_key(policy));
            } else if policies.maps_any() {
                return false;
            } else {
                apply_mappings(valid, policies);
            }
        }
        if !is_self_issued {
            (explicit, mapping, any) = (explicit.saturating_sub(1), mapping.saturating_sub(1), any.saturating_sub(1));
        }
        explicit = explicit.min(policies.require_explicit.unwrap_or(u32::MAX));
        mapping = mapping.min(policies.inhibit_mapping.unwrap_or(u32::MAX));
        any = any.min(policies.inhibit_any.unwrap_or(u32::MAX));
    }

    let policies = &leaf.extensions.policies;
    valid = next(valid, policies, any > 0);
    let is_demanded = explicit <= 1 || policies.require_explicit == Some(0);
    !is_demanded || valid.is_some_and(|valid| !valid.is_empty())
}

type Valid = HashMap<Id, HashSet<Id>>;

/// The policies that are still valid after a certificate with `policies`.
fn next(valid: Option<Valid>, policies: &Policies, any_counts: bool) -> Option<Valid> {
    let valid = valid?;
    if policies.listed.is_empty() {
        return None;
    }
    let expected: HashSet<&Id> = valid.values().flatten().collect();
    let accepts_all = valid.contains_key(ANY);
    let named = policies.listed.iter().filter(|id| *id != ANY && (accepts_all || expected.contains(id)));
    let implied = expected.iter().copied().filter(|_| any_counts && policies.listed.contains(ANY));
    Some(named.chain(implied).map(|id| (id.clone(), HashSet::from([id.clone()]))).collect())
}

/// Applies a CA's policy mappings.
fn apply_mappings(valid: &mut Valid, policies: &Policies) {
    let accepts_all = valid.contains_key(ANY);
    for (issuer, subjects) in &policies.mapped {
        if accepts_all || valid.contains_key(issuer) {
            valid.insert(issuer.clone(), subjects.clone());
        }
    }
}
