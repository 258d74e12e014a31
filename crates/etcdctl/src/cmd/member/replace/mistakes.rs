//! What is said about members that a replacement must not touch, and what to do instead.

use proto::etcdserverpb::Member;

use super::plan::called;

/// The member that is to be replaced has the new URLs. Only by its id is that surely no mistake.
pub fn doubtful(member: &Member, urls: &str) -> String {
    format!(
        "{} is at {urls} already. To replace it by a new member at the same URLs, give its id: etcdctl member replace \
         {:x} {urls}",
        called(member),
        member.id
    )
}

/// The new member was added to replace another one.
pub fn taken(new: &Member, other: &Member) -> String {
    format!(
        "{} at {} was added to replace {}. If that was a mistake, use `etcdctl member remove {:x}` first",
        called(new),
        new.peer_urls.join(","),
        called(other),
        new.id
    )
}

/// A cluster takes only so many learners. One that is there may have been added with a wrong URL.
pub fn in_the_way(learner: &Member) -> String {
    format!(
        "the cluster has another learner, {} at {}; give it its vote first, or use `etcdctl member remove {:x}`",
        called(learner),
        learner.peer_urls.join(","),
        learner.id
    )
}

/// A learner already has the new URLs, and an alarm hides which member it was added for.
pub fn unknown_learner(new: &Member, old: &Member) -> String {
    format!(
        "cannot check during an alarm which member learner {} was added to replace. If it replaces {}, use `etcdctl \
         member promote {new:x}` and then `etcdctl member remove {old:x}`. Otherwise use `etcdctl member remove \
         {new:x}` first",
        called(new),
        called(old),
        new = new.id,
        old = old.id,
    )
}
