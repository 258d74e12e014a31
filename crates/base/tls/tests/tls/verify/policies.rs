//! Certificate policies, which matter only if a CA requires them.

use super::assertions::server;
use super::der::{oid, plain, sequence, small};
use super::draft::{Draft, Identity};

const ONE: &str = "1.2.3.1";
const TWO: &str = "1.2.3.2";
const ANY_POLICY: &str = "2.5.29.32.0";

trait Policies {
    fn policies(self, ids: &[&str]) -> Self;
    /// Requires an explicit policy after `skipped` further certificates in the chain.
    fn require_explicit(self, skipped: u8) -> Self;
    /// Maps the issuer policy `.0` to the subject policy `.1`.
    fn mapping(self, names: &[(&str, &str)]) -> Self;
}

impl Policies for Draft {
    fn policies(self, ids: &[&str]) -> Draft {
        let ids: Vec<u8> = ids.iter().flat_map(|id| sequence(&[&oid(id)])).collect();
        self.extension("2.5.29.32", false, &sequence(&[&ids]))
    }

    fn require_explicit(self, skipped: u8) -> Draft {
        self.extension("2.5.29.36", true, &sequence(&[&plain(0, &[skipped])]))
    }

    fn mapping(self, names: &[(&str, &str)]) -> Draft {
        let pairs: Vec<u8> = names.iter().flat_map(|(above, below)| sequence(&[&oid(above), &oid(below)])).collect();
        self.extension("2.5.29.33", false, &sequence(&[&pairs]))
    }
}

/// Verifies a leaf with `policies`, issued by `authority`, which is issued by `root`.
#[track_caller]
fn check(root: &Identity, authority: &Draft, policies: &[&str], accepted: bool) {
    let authority = authority.clone().signed_by(root);
    let leaf = Draft::new("node");
    let leaf = if policies.is_empty() { leaf } else { leaf.policies(policies) }.signed_by(&authority);
    let presented = server(&leaf, &[&authority], &[root]);
    if accepted {
        presented.accepted();
    } else {
        presented.refused("certificate of CN=node does not satisfy the policy constraints of its CAs");
    }
}

#[test]
fn policies_are_optional_unless_required() {
    let root = Draft::authority("root").self_signed();
    let authority = || Draft::authority("authority");
    check(&root, &authority().policies(&[ONE]), &[TWO], true);
    check(&root, &authority(), &[], true);
    let strict = authority().policies(&[ONE]).require_explicit(0);
    check(&root, &strict, &[ONE], true);
    check(&root, &strict, &[TWO, ONE], true);
    check(&root, &strict, &[ANY_POLICY], true);
    check(&root, &strict, &[TWO], false);
    check(&root, &strict, &[], false);
    check(&root, &authority().policies(&[ANY_POLICY]).require_explicit(0), &[TWO], true);
    check(&root, &authority().require_explicit(0), &[ONE], false);
    check(&root, &authority().policies(&[ONE]).require_explicit(1), &[], false);
    check(&root, &authority().policies(&[ONE]).require_explicit(2), &[], true);
    // The root's policy extensions are ignored.
    let root = Draft::authority("root").policies(&[ONE]).require_explicit(0).self_signed();
    check(&root, &authority(), &[], true);
}

#[test]
fn policy_mappings_are_applied() {
    let root = Draft::authority("root").self_signed();
    let authority = || Draft::authority("authority").policies(&[ONE]).require_explicit(0);
    let mapping = authority().mapping(&[(ONE, TWO)]);
    check(&root, &mapping, &[TWO], true);
    check(&root, &mapping, &[ONE], false);
    check(&root, &authority().mapping(&[(TWO, ONE)]), &[ONE], true);
    check(&root, &authority().mapping(&[(ONE, ANY_POLICY)]), &[ONE], false);
    let every = Draft::authority("authority").policies(&[ANY_POLICY]).require_explicit(0).mapping(&[(ONE, TWO)]);
    check(&root, &every, &[TWO], true);
    check(&root, &every, &["1.2.3.3"], true);
    // A CA can inhibit `anyPolicy` and policy mappings.
    let no_wildcard = authority().extension("2.5.29.54", true, &small(0));
    check(&root, &no_wildcard, &[ANY_POLICY], false);
    check(&root, &no_wildcard, &[ONE], true);
    let no_names = sequence(&[&plain(0, &[0]), &plain(1, &[0])]);
    let upper = Draft::authority("upper").policies(&[ONE]).extension("2.5.29.36", true, &no_names).signed_by(&root);
    let lower = Draft::authority("lower").policies(&[ONE]).mapping(&[(ONE, TWO)]).signed_by(&upper);
    for policy in [ONE, TWO] {
        server(&Draft::new("node").policies(&[policy]).signed_by(&lower), &[&upper, &lower], &[&root])
            .refused("certificate of CN=node does not satisfy the policy constraints of its CAs");
    }
}
