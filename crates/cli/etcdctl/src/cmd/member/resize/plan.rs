//! Compares the members with the list that an operator wants. Members are known by their peer URLs, because one that has
//! not started has no name.

use std::collections::{BTreeMap, BTreeSet};

use proto::etcdserverpb::Member;
use syntax::Url;

use crate::cmd::member::replace::plan::{is_at, normalize_all};

/// Peer URLs by name, as in `--initial-cluster`.
#[derive(Debug, PartialEq, Eq)]
pub struct List(BTreeMap<String, Vec<String>>);

impl List {
    /// Parses `name=url,name=url`. A repeated name adds a URL.
    pub fn parse(text: &str) -> Result<List, String> {
        let mut list: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for item in text.split(',').map(str::trim) {
            let (name, url) = item.split_once('=').ok_or_else(|| format!("{item:?} is not NAME=PEER-URL"))?;
            let url = Url::parse(url).map_err(|error| error.to_string())?.to_string();
            if list.values().any(|urls| urls.contains(&url)) {
                return Err(format!("{url} is listed twice"));
            }
            list.entry(name.to_owned()).or_default().push(url);
        }
        Ok(List(list))
    }

    /// The peer URLs of all members.
    pub fn urls(&self) -> BTreeSet<String> {
        self.0.values().flatten().cloned().collect()
    }

    /// Whether this list has all members of the other.
    pub fn includes(&self, other: &List) -> bool {
        other.0.values().all(|urls| self.0.values().any(|own| normalize_all(own) == normalize_all(urls)))
    }

    /// Whether the list has this member.
    pub fn has(&self, member: &Member) -> bool {
        self.0.values().any(|urls| is_at(member, urls))
    }
}

/// What remains to be done.
#[derive(Debug, PartialEq)]
pub enum Step<'a> {
    /// Remove this learner, which changes no quorum.
    RemoveLearner(&'a Member),
    /// Remove one of the `leaving` voters, if all that are `staying` run.
    RemoveVoter { leaving: Vec<&'a Member>, staying: Vec<&'a Member> },
    /// Add the learner with this name and these URLs.
    Add(&'a str, &'a [String]),
    /// Nothing.
    Done,
}

/// The next step, or why there is no safe one. With a `previous` list, only its members are removed.
pub fn next<'a>(members: &'a [Member], wanted: &'a List, previous: Option<&List>) -> Result<Step<'a>, String> {
    let find = |urls: &[String]| members.iter().find(|member| is_at(member, urls));
    if !members.iter().any(|member| wanted.has(member)) {
        return Err("the list has no member of this cluster; check its peer URLs, and the endpoints".to_owned());
    }
    let (leaving, mut staying): (Vec<_>, Vec<_>) =
        members.iter().partition(|member| !wanted.has(member) && previous.is_none_or(|list| list.has(member)));
    // A mistyped URL would otherwise remove its member.
    if leaving.iter().any(|member| !member.is_learner)
        && let Some((name, urls)) = wanted.0.iter().find(|(_, urls)| find(urls).is_none_or(|it| it.is_learner))
    {
        let remedy = match find(urls) {
            Some(member) if member.is_replica() => "It is a replica, so omit it, or promote it",
            _ => "Correct the URL, or first let that member join",
        };
        return Err(format!(
            "no voter can be removed, because the list has {name} at {}, and no voter is there. {remedy}",
            urls.join(",")
        ));
    }
    staying.retain(|member| !member.is_learner);
    let missing = wanted.0.iter().find(|(_, urls)| find(urls).is_none());
    Ok(match leaving.iter().copied().find(|member| member.is_learner) {
        Some(learner) => Step::RemoveLearner(learner),
        None if leaving.is_empty() => missing.map_or(Step::Done, |(name, urls)| Step::Add(name, urls)),
        None => Step::RemoveVoter { leaving, staying },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(numbers: &[u64]) -> List {
        List::parse(&numbers.iter().map(|n| format!("m{n}=http://m{n}:2380")).collect::<Vec<_>>().join(",")).unwrap()
    }

    fn members(voters: u64, all: u64) -> Vec<Member> {
        let peer_urls = |id| vec![format!("http://m{id}:2380")];
        (1..=all)
            .map(|id| Member { id, peer_urls: peer_urls(id), is_learner: id > voters, ..Member::default() })
            .collect()
    }

    #[test]
    fn a_member_that_no_list_names_stays_and_must_run() {
        let (members, two) = (members(3, 3), list(&[1, 2]));
        assert_eq!(next(&members, &two, Some(&two)), Ok(Step::Done));
        let expected = Step::RemoveVoter { leaving: vec![&members[1]], staying: vec![&members[0], &members[2]] };
        assert_eq!(next(&members, &list(&[1]), Some(&two)), Ok(expected));
    }

    #[test]
    fn a_growth_can_be_taken_back_before_its_members_have_started() {
        let members = members(1, 4);
        assert_eq!(next(&members, &list(&[1, 2, 3]), None), Ok(Step::RemoveLearner(&members[3])));
    }

    #[test]
    fn no_voter_leaves_unless_all_wanted_members_vote() {
        for (wanted, reason) in [([1, 4], "m4 at"), ([1, 9], "m9 at"), ([8, 9], "no member of this cluster")] {
            assert!(next(&members(3, 4), &list(&wanted), None).unwrap_err().contains(reason));
        }
    }

    #[test]
    fn a_list_names_each_url_once() {
        assert_eq!(List::parse("m2=http://m2:2380, m1=http://m1:2380\r\n"), Ok(list(&[1, 2])));
        for (text, reason) in [("", "NAME=PEER-URL"), ("3", "NAME=PEER-URL"), ("a=http://a:1,b=http://a:1", "twice")] {
            assert!(List::parse(text).unwrap_err().contains(reason));
        }
    }
}
