//! Computes the next step of a replacement from the member list. Does no I/O.
//!
//! An interrupted replacement and a wrong name or URL can produce the same member list. A replacement therefore begins
//! only if the old member exists and no other voter has the new URLs. Every other state requires a progress marker
//! (`marker`); without one, nothing is changed.

use proto::etcdserverpb::Member;
use syntax::go::number::parse_uint;
use syntax::shell_word;

/// The next step.
#[derive(Debug, PartialEq)]
pub enum Step<'a> {
    /// Add the new member, or first remove the old one if it is down.
    Begin(&'a Member),
    /// Remove the old member: the new one needs its URLs.
    FreeUrls(&'a Member),
    /// Add the new member as a learner.
    Add,
    /// Promote the new member once it has caught up.
    Promote(&'a Member),
    /// The new member is a voter: remove the old one.
    Retire {
        /// The member to remove.
        old: &'a Member,
        /// Its replacement.
        new: &'a Member,
    },
    /// The new member is a voter, and the old one has been removed.
    Done(&'a Member),
}

/// Returns the next step, or the reason for refusing. `old` is the id of the old member, if it was found. `has_begun`
/// means that this replacement is in progress and, if both members exist, that the new one was added for the old one.
pub fn next<'a>(members: &'a [Member], old: Option<u64>, urls: &[String], has_begun: bool) -> Result<Step<'a>, String> {
    let is_old = |member: &&Member| Some(member.id) == old;
    let found = members.iter().find(is_old);
    let mut others = members.iter().filter(|member| !is_old(member));
    let new = new_member(members, old, urls);
    if let Some((other, url)) = others.find_map(|other| shared(other, urls).map(|url| (other, url)))
        && new.is_none()
    {
        return Err(format!("{url} belongs to another member, {}", describe(other)));
    }
    if !has_begun {
        may_begin(found, new, &urls.join(","))?;
    }
    Ok(match (found, new) {
        (_, Some(new)) if new.is_learner => Step::Promote(new),
        (Some(old), Some(new)) => Step::Retire { old, new },
        (Some(old), None) if shared(old, urls).is_some() => Step::FreeUrls(old),
        (Some(old), None) => Step::Begin(old),
        (None, Some(new)) => Step::Done(new),
        (None, None) => Step::Add,
    })
}

/// The member other than the old one that has the new URLs.
pub fn new_member<'a>(members: &'a [Member], old: Option<u64>, urls: &[String]) -> Option<&'a Member> {
    members.iter().find(|member| Some(member.id) != old && is_at(member, urls))
}

/// Checks that a replacement can begin in this state. The errors also explain how to complete one that has no marker.
fn may_begin(old: Option<&Member>, new: Option<&Member>, urls: &str) -> Result<(), String> {
    const UNKNOWN: &str = "there is no such member; `etcdctl member list` shows all";
    match (old, new) {
        (Some(_), None) => Ok(()),
        (Some(_), Some(new)) if new.is_learner => Ok(()),
        (Some(old), Some(new)) => Err(format!(
            "{urls} belongs to another member, {new}. If that was added to replace {old}, use `etcdctl member remove {:x}`",
            old.id,
            new = describe(new),
            old = describe(old),
        )),
        (None, Some(new)) if new.is_ordinary_learner() => Err(format!(
            "{UNKNOWN}. If it was removed to be replaced by {}, use `etcdctl member promote {:x}`",
            describe(new),
            new.id
        )),
        (None, Some(new)) => Err(format!("{UNKNOWN}. {urls} belongs to {}", describe(new))),
        (None, None) => Err(format!(
            "{UNKNOWN}. If it was removed already, use `etcdctl member add NAME --learner --peer-urls={}`, and `etcdctl \
             member promote NAME` when that member has started. For a replica, only add it, with --replica",
            shell_word(urls)
        )),
    }
}

/// The result of looking up the old member by id or name.
#[derive(Debug, PartialEq)]
pub enum Lookup<'a> {
    /// The old member.
    Old(&'a Member),
    /// This member has the name and the new URLs, so it can be the old or the new member.
    Ambiguous(&'a Member),
    /// No member matches.
    NotFound,
}

/// Finds the old member. Fails if several members have the name.
pub fn find<'a>(members: &'a [Member], typed: &str, urls: &[String]) -> Result<Lookup<'a>, String> {
    let id = parse_uint(typed.as_bytes(), 16).ok();
    if let Some(old) = members.iter().find(|member| Some(member.id) == id) {
        return Ok(Lookup::Old(old));
    }
    let named = members.iter().filter(|member| !typed.is_empty() && member.name == typed);
    let (at_urls, elsewhere): (Vec<&Member>, Vec<&Member>) = named.partition(|member| is_at(member, urls));
    match (elsewhere.as_slice(), at_urls.as_slice()) {
        ([old], _) => Ok(Lookup::Old(old)),
        ([], [candidate]) => Ok(Lookup::Ambiguous(candidate)),
        ([], _) => Ok(Lookup::NotFound),
        (several, _) => {
            let ids: Vec<String> = several.iter().map(|member| format!("{:x}", member.id)).collect();
            Err(format!("several members are called {typed}; give the id of one of them: {}", ids.join(", ")))
        }
    }
}

/// A unique name for the new member. etcd treats two members with the same name as one.
pub fn name(members: &[Member], new: u64, preferred: &str) -> String {
    let is_taken = |name: &str| members.iter().any(|member| member.id != new && member.name == name);
    let numbered = (2..).map(|number| format!("{preferred}-{number}"));
    let mut names = std::iter::once(preferred.to_owned()).chain(numbered);
    names.find(|name| !is_taken(name)).expect("there are fewer members than numbers")
}

/// How a member is shown: its id, and its name if it has one.
pub fn describe(member: &Member) -> String {
    match member.name.as_str() {
        "" => format!("{:x}", member.id),
        name => format!("{:x} ({name})", member.id),
    }
}

/// Whether the member has exactly these URLs.
pub fn is_at(member: &Member, urls: &[String]) -> bool {
    normalize_all(&member.peer_urls) == normalize_all(urls)
}

/// Normalizes and sorts URLs for comparison.
pub fn normalize_all(urls: &[String]) -> Vec<String> {
    let mut urls: Vec<String> = urls.iter().map(|url| normalize(url)).collect();
    urls.sort();
    urls
}

/// The first of `urls` that the member also has.
pub(super) fn shared<'a>(member: &Member, urls: &'a [String]) -> Option<&'a String> {
    urls.iter().find(|url| member.peer_urls.iter().any(|own| normalize(own) == normalize(url)))
}

/// Hosts and schemes are case-insensitive.
fn normalize(url: &str) -> String {
    url.trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members from a line like `1@a 2@b 3@c+`: ids, URLs, and a plus for learners.
    fn members(line: &str) -> Vec<Member> {
        let member = |word: &str| {
            let (id, url) = word.split_once('@').expect("an id and a URL");
            Member {
                id: id.parse().expect("a number"),
                name: format!("m{id}"),
                peer_urls: vec![url.trim_end_matches('+').to_owned()],
                is_learner: url.ends_with('+'),
                ..Member::default()
            }
        };
        line.split_whitespace().map(member).collect()
    }

    /// The next step for this member list, when member 3 is being replaced by a member at `d`.
    fn step(line: &str, has_begun: bool) -> String {
        let members = members(line);
        match next(&members, Some(3), &["D".to_owned()], has_begun) {
            Ok(Step::Begin(old)) => format!("begin with {}", old.id),
            Ok(Step::FreeUrls(old)) => format!("free URLs of {}", old.id),
            Ok(Step::Add) => "add".to_owned(),
            Ok(Step::Promote(new)) => format!("promote {}", new.id),
            Ok(Step::Retire { old, new }) => format!("retire {} for {}", old.id, new.id),
            Ok(Step::Done(new)) => format!("done with {}", new.id),
            Err(_) => "refuse".to_owned(),
        }
    }

    #[test]
    fn every_state_has_its_step() {
        for (line, without_marker, with_marker) in [
            // The initial state, and states that only an interrupted replacement can produce.
            ("1@a 2@b 3@c", "begin with 3", "begin with 3"),
            ("1@a 2@b 3@c 4@d+", "promote 4", "promote 4"),
            ("1@a 2@b 3@d", "free URLs of 3", "free URLs of 3"),
            ("3@c", "begin with 3", "begin with 3"),
            ("3@c 4@d+", "promote 4", "promote 4"),
            // The new member is a voter, or the URL belongs to another member. The number of voters is irrelevant.
            ("1@a 2@b 3@c 4@d", "refuse", "retire 3 for 4"),
            ("1@a 3@c 4@d", "refuse", "retire 3 for 4"),
            ("3@c 4@d", "refuse", "retire 3 for 4"),
            ("1@a 2@b 3@c 4@d 5@e", "refuse", "retire 3 for 4"),
            // The old member was removed first, or its name is wrong.
            ("1@a 2@b", "refuse", "add"),
            ("1@a 2@b 5@e", "refuse", "add"),
            ("1@a 2@b 5@e 6@f", "refuse", "add"),
            ("1@a 2@b 4@d+", "refuse", "promote 4"),
            // The replacement is complete, or both the name and the URL are wrong.
            ("1@a 2@b 4@d", "refuse", "done with 4"),
            ("1@a 4@d", "refuse", "done with 4"),
            ("4@d", "refuse", "done with 4"),
        ] {
            assert_eq!((&*step(line, false), &*step(line, true)), (without_marker, with_marker), "{line}");
        }
    }

    #[test]
    fn errors_explain_how_to_complete_the_replacement() {
        let refusal = |line: &str| next(&members(line), Some(3), &["d".to_owned()], false).unwrap_err();
        for (line, text) in [
            (
                "1@a 2@b 3@c 4@d",
                "d belongs to another member, 4 (m4). If that was added to replace 3 (m3), use `etcdctl member remove 3`",
            ),
            ("1@a 2@b", "If it was removed already, use `etcdctl member add NAME --learner --peer-urls=d`"),
            ("1@a 2@b 4@d+", "If it was removed to be replaced by 4 (m4), use `etcdctl member promote 4`"),
            ("1@a 2@b 4@d", "there is no such member; `etcdctl member list` shows all. d belongs to 4 (m4)"),
        ] {
            assert!(refusal(line).contains(text), "{line}: {}", refusal(line));
        }
    }

    #[test]
    fn urls_of_others_are_refused() {
        let members = members("1@a 2@b 3@c");
        let refusal = next(&members, Some(3), &["d".to_owned(), "b".to_owned()], true).unwrap_err();
        assert_eq!(refusal, "b belongs to another member, 2 (m2)");
    }

    #[test]
    fn the_old_member_is_found_by_id_or_name() {
        let mut members = members("17@a 2@b 3@c");
        let urls = ["c".to_owned()];
        assert_eq!(find(&members, "11", &urls), Ok(Lookup::Old(&members[0])));
        assert_eq!(find(&members, "m17", &urls), Ok(Lookup::Old(&members[0])));
        assert_eq!(find(&members, "m3", &urls), Ok(Lookup::Ambiguous(&members[2])));
        assert_eq!(find(&members, "3", &urls), Ok(Lookup::Old(&members[2])));
        assert_eq!(find(&members, "m4", &urls), Ok(Lookup::NotFound));
        members[1].name = "m17".to_owned();
        let refusal = find(&members, "m17", &urls).unwrap_err();
        assert!(refusal.ends_with("one of them: 11, 2"), "{refusal}");
    }

    #[test]
    fn names_are_unique() {
        let members = members("1@a 2@b 3@c");
        assert_eq!(name(&members, 3, "m3"), "m3", "its own");
        assert_eq!(name(&members, 9, "m3"), "m3-2");
        assert_eq!(name(&members, 9, "m9"), "m9");
    }
}
