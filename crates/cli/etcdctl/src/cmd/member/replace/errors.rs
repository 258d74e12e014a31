//! Error messages about members that a replacement must not change, with the next step for the operator.

use proto::etcdserverpb::Member;
use syntax::shell_word;

use super::plan::describe;

/// The named member already has the new URLs. Only its id identifies it unambiguously.
pub fn ambiguous_name(member: &Member, urls: &str) -> String {
    format!(
        "{} is at {urls} already. To replace it with a new member at the same URLs, give its id: `etcdctl member replace \
         {:x} {}`",
        describe(member),
        member.id,
        shell_word(urls)
    )
}

/// The new member was added to replace another one.
pub fn already_claimed(new: &Member, other: &Member) -> String {
    format!(
        "{} at {} was added to replace {}. If that was a mistake, use `etcdctl member remove {:x}` first",
        describe(new),
        new.peer_urls.join(","),
        describe(other),
        new.id
    )
}

/// The learner limit is reached. The existing learner may have been added with a wrong URL.
pub fn learner_limit(learner: &Member) -> String {
    format!(
        "the cluster has another learner, {} at {}; promote it first, or use `etcdctl member remove {:x}`",
        describe(learner),
        learner.peer_urls.join(","),
        learner.id
    )
}

/// A learner already has the new URLs, and no marker says which member it was added for.
pub fn unknown_learner(new: &Member, old: &Member) -> String {
    format!(
        "cannot determine which member learner {} was added to replace. If it replaces {}, use `etcdctl \
         member promote {new:x}` and then `etcdctl member remove {old:x}`. Otherwise use `etcdctl member remove \
         {new:x}` first",
        describe(new),
        describe(old),
        new = new.id,
        old = old.id,
    )
}
