//! Describes how the member lists of two members differ.

use std::collections::{BTreeMap, BTreeSet};

/// The parts of a member list on which all members must agree. It is collected from the id, the peer URLs and the
/// learner flag of each member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberList(BTreeMap<u64, (BTreeSet<String>, bool)>);

impl FromIterator<(u64, Vec<String>, bool)> for MemberList {
    fn from_iter<I: IntoIterator<Item = (u64, Vec<String>, bool)>>(members: I) -> Self {
        let entry = |(id, urls, is_learner)| (id, (BTreeSet::from_iter(urls), is_learner));
        MemberList(members.into_iter().map(entry).collect())
    }
}

impl MemberList {
    /// How this list differs from `reference`, or `None` if it does not.
    pub fn difference(&self, reference: &MemberList) -> Option<String> {
        let join = |urls: &BTreeSet<String>| Vec::from_iter(urls.iter().map(String::as_str)).join(",");
        let mut found = Vec::new();
        for (id, (urls, is_learner)) in &self.0 {
            let Some((expected_urls, is_expected_learner)) = reference.0.get(id) else {
                found.push(format!("it has the additional member {id:x}"));
                continue;
            };
            if urls != expected_urls {
                found.push(format!("it has member {id:x} at {}, not at {}", join(urls), join(expected_urls)));
            }
            if is_learner != is_expected_learner {
                found.push(format!("it has member {id:x} as a {}", if *is_learner { "learner" } else { "voter" }));
            }
        }
        let missing = reference.0.keys().filter(|id| !self.0.contains_key(id));
        found.extend(missing.map(|id| format!("it lacks member {id:x}")));
        (!found.is_empty()).then(|| found.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(members: &[(u64, &str, bool)]) -> MemberList {
        members.iter().map(|&(id, urls, learns)| (id, urls.split(',').map(str::to_owned).collect(), learns)).collect()
    }

    #[test]
    fn each_difference_is_named() {
        let reference = list(&[(1, "a,b", false), (2, "c", false), (10, "d", false)]);
        assert_eq!(list(&[(10, "d", false), (2, "c", false), (1, "b,a", false)]).difference(&reference), None);
        assert_eq!(
            list(&[(1, "a", false), (2, "c", true), (11, "d", false)]).difference(&reference).unwrap(),
            "it has member 1 at a, not at a,b; it has member 2 as a learner; it has the additional member b; it lacks \
             member a"
        );
    }
}
