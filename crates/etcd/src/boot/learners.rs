//! Checks the number of learners against `--max-learners`.

use crate::StartError;
use config::Config;
use store::roster::Member;

/// Refuses a cluster with more learners than `--max-learners`. Members with different limits would accept different
/// membership changes, and then disagree about the quorum.
pub fn refuse_many_learners<'a>(config: &Config, members: impl Iterator<Item = &'a Member>) -> Result<(), StartError> {
    let learners = members.filter(|member| member.is_learner).count();
    if learners <= config.max_learners {
        return Ok(());
    }
    Err(StartError::Config(format!(
        "membership: too many learner members in cluster: it has {learners}, and --max-learners is {}: give this \
         member the value that the others have",
        config.max_learners
    )))
}
