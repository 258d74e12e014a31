//! Keeps `--max-learners` from giving this member other members than its peers have.
//!
//! This build records the limit in each addition of a learner. The flag decides only about those that etcd or an older
//! build proposes.

use crate::StartError;
use config::Config;
use store::roster::Member;

/// Refuses to import a cluster with more learners than `--max-learners`, as etcd does.
pub fn refuse_many_learners<'a>(config: &Config, members: impl Iterator<Item = &'a Member>) -> Result<(), StartError> {
    excess(config, members).map_or(Ok(()), |excess| Err(StartError::Config(excess)))
}

/// A member that has data starts with any limit. It accepts learners by the limit of their proposer, so a refusal
/// could keep a quorum from restarting.
pub fn warn_of_many_learners<'a>(config: &Config, members: impl Iterator<Item = &'a Member>) {
    if let Some(error) = excess(config, members) {
        tracing::warn!(error, "--max-learners is below the number of learners");
    }
}

fn excess<'a>(config: &Config, members: impl Iterator<Item = &'a Member>) -> Option<String> {
    let learners = members.filter(|member| member.is_ordinary_learner()).count();
    (learners > config.max_learners).then(|| too_many(config, learners))
}

/// The message for a cluster with this many learners.
pub fn too_many(config: &Config, learners: usize) -> String {
    format!(
        "membership: too many learner members in cluster: it has {learners}, and --max-learners is {}: give this member \
         the value that the others have",
        config.max_learners
    )
}
