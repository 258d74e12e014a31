//! Whom a start asks. An ordinary restart must not wait for peers that are down.

use super::flags::Flags;
use super::local::{Files, LocalState};
use super::survey::Survey;
use store::Roster;

/// One round of questions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Questions {
    /// The peer URLs to ask.
    pub urls: Vec<String>,
    /// If set, the member list of one peer of this cluster suffices. Otherwise the round lasts until all have answered
    /// or failed, and includes the removed ids and the aliases.
    pub one_of_cluster: Option<u64>,
    /// Whether to ask for the versions too.
    pub needs_versions: bool,
}

impl Questions {
    /// Asks the initial members and those in `roster`. Either list may be out of date.
    pub fn of_running(flags: &Flags, roster: &Roster) -> Questions {
        Questions::of(flags, flags.other_urls().chain(urls_in(roster)))
    }

    fn of<'a>(flags: &Flags, known: impl Iterator<Item = &'a String>) -> Questions {
        let mut urls: Vec<String> = known.filter(|url| !flags.own_urls().contains(url)).cloned().collect();
        urls.sort();
        urls.dedup();
        Questions { urls, ..Questions::default() }
    }
}

/// The questions of the round for which `survey` was [prepared](super::place::next_round). The first round has the default
/// one.
pub(super) fn questions(flags: &Flags, local: &LocalState, survey: &Survey) -> Questions {
    if local.lacks_logs(flags) {
        return Questions::default();
    }

    let in_files: Vec<&String> = match &local.files {
        Files::Empty | Files::SetAside(_) => Vec::new(),
        Files::Rejoining(peers) => peers.urls.iter().collect(),
        Files::Damaged(damage) if damage.needs_new_id(flags) => damage.peer_urls.iter().collect(),
        Files::Damaged(_) => return Questions::default(),
        Files::Stored(stored) if local.unused_restore().is_some() || (stored.is_first_start && !flags.is_forced) => {
            local.roster().into_iter().flat_map(urls_in).collect()
        }
        // The only open question is whether the directory is that of another member.
        Files::Stored(stored) if flags.has_advertised_urls && !flags.is_forced => {
            let one_of_cluster = Some(stored.identity.cluster_id);
            return Questions { one_of_cluster, ..Questions::of(flags, flags.other_urls()) };
        }
        Files::Stored(_) => return Questions::default(),
    };

    let listed = survey.earlier.iter().flat_map(|claim| &claim.listed_urls);
    let needs_versions = local.is_empty();
    Questions { needs_versions, ..Questions::of(flags, flags.other_urls().chain(in_files).chain(listed)) }
}

fn urls_in(roster: &Roster) -> impl Iterator<Item = &String> {
    roster.members().flat_map(|member| &member.peer_urls)
}
