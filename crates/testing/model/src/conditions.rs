//! The conditions on which raft's safety rests. A check that passes proves something only if it fails without them.

use crate::rules::Violation::{
    self, AppliedTwice, Contradiction, Divergence, LostWrite, StaleRead, StaleRenewal, TwoLeaders,
};

/// A piece of the source, and what happens if it is replaced.
#[derive(Clone, Copy, Debug)]
pub struct Condition {
    /// What it guarantees.
    pub rule: &'static str,
    /// The path of its file below `crates`.
    pub file: &'static str,
    /// The text, which occurs once, and the text that takes its place.
    pub edit: (&'static str, &'static str),
    /// The name of the bounds within which that breaks a rule, and the rule.
    pub failure: (&'static str, Violation),
}

const DOUBT: &str = "core/raft/src/doubt.rs";
const LOST_VOTE: &str = "core/raft/src/lost_vote.rs";
const ELECTION: &str = "core/raft/src/election.rs";
const LIB: &str = "core/raft/src/lib.rs";
const STEP: &str = "core/raft/src/step.rs";
const REPLICATION: &str = "core/raft/src/replication.rs";
const CONFIRMATION: &str = "core/raft/src/confirmation.rs";
const QUORUM: &str = "self.voters.tally(is_in_term) == Tally::Won";
const HELD: &str = "AppResp | Vote | VoteResp | PreVote | PreVoteResp =>";

/// All of them.
pub const CONDITIONS: &[Condition] = &[
    Condition {
        rule: "the term and the vote outlast a lost block",
        file: "testing/model/src/disk.rs",
        edit: ("if self.has_record {", "if false {"),
        failure: ("lost-vote-and-read", StaleRead),
    },
    Condition {
        rule: "a member in doubt does not judge a candidate by its own log",
        file: DOUBT,
        edit: ("end >= self.inquiry.bound || self.all_other_voters(is_covered)", "true"),
        failure: ("lost-write", LostWrite),
    },
    Condition {
        rule: "the candidate is as recent as each other voter",
        file: DOUBT,
        edit: (".is_some_and(|other| *other <= end)", ".is_some()"),
        failure: ("lost-vote", LostWrite),
    },
    Condition {
        rule: "only the leader of the term in doubt lowers the bound",
        file: DOUBT,
        edit: ("if led == self.term_in_doubt() && end.0 == led", "if led != Term(0) && end.0 == led"),
        failure: ("lost-vote", LostWrite),
    },
    Condition {
        rule: "a leader that has restarted does not lower the bound",
        file: DOUBT,
        edit: ("{ None } else { self.last_led }", "{ None } else { Some(self.tail.last_term()) }"),
        failure: ("lost-write", LostWrite),
    },
    Condition {
        rule: "a leader tells the end of its log only after it has stepped down",
        file: DOUBT,
        edit: ("if matches!(self.state, State::Leader(_)) { None }", "if false { None }"),
        failure: ("second-doubt", LostWrite),
    },
    Condition {
        rule: "a report counts only from a later term",
        file: DOUBT,
        edit: ("if term > self.term_in_doubt() {", "if true {"),
        failure: ("late-report", LostWrite),
    },
    Condition {
        rule: "a heartbeat ends a doubt only at the bound",
        file: DOUBT,
        edit: (" && (self.term, commit) >= self.inquiry.bound", ""),
        failure: ("lost-acknowledgement", LostWrite),
    },
    Condition {
        rule: "only a proposal of this run lowers the bound",
        file: DOUBT,
        edit: (" && self.inquiry.proposals.contains(&entry.data)", ""),
        failure: ("late-append", LostWrite),
    },
    Condition {
        rule: "a member leaves the term of a leader that counts on what it has lost",
        file: DOUBT,
        edit: ("if is_in_doubt && heartbeat.commit > self.commit", "if false && heartbeat.commit > self.commit"),
        failure: ("lost-write", Contradiction),
    },
    Condition {
        rule: "a member in doubt applies its changes before it counts the voters",
        file: DOUBT,
        edit: ("!self.tail.has_change(self.applied, self.commit) && ", ""),
        failure: ("promotion", LostWrite),
    },
    Condition {
        rule: "a member without its vote follows nobody",
        file: STEP,
        edit: ("if self.lacks_vote() {", "if self.lacks_vote() && message.term != self.term {"),
        failure: ("lost-record", StaleRead),
    },
    Condition {
        rule: "a member without its vote hears every voter",
        file: LOST_VOTE,
        edit: ("self.all_other_voters(|id| self.inquiry.contacts.contains(&id))", "!self.inquiry.contacts.is_empty()"),
        failure: ("lost-record", StaleRead),
    },
    Condition {
        rule: "a member votes once in a term",
        file: ELECTION,
        edit: ("let grant = can_vote\n", "let grant = true\n"),
        failure: ("elections", TwoLeaders),
    },
    Condition {
        rule: "a member votes only for a log that is as recent as its own",
        file: ELECTION,
        edit: ("&& self.is_up_to_date(message)", ""),
        failure: ("elections", LostWrite),
    },
    Condition {
        rule: "a pre-vote is no vote",
        file: ELECTION,
        edit: ("if message.kind == expected {", "if true {"),
        failure: ("late-pre-vote", TwoLeaders),
    },
    Condition {
        rule: "a candidate counts its own vote when that is durable",
        file: ELECTION,
        edit: ("self.writes.held.own_vote = Some(self.term);", "self.count_own_vote(self.term);"),
        failure: ("only-voter", Divergence),
    },
    Condition {
        rule: "a member applies its committed changes before it campaigns",
        file: ELECTION,
        edit: ("&& !self.tail.has_change(self.applied, self.commit)", ""),
        failure: ("unapplied-changes", LostWrite),
    },
    Condition {
        rule: "a leader makes one change at a time",
        file: "core/raft/src/change.rs",
        edit: ("let pending = pending_change > self.applied;", "let pending = false;"),
        failure: ("two-changes", LostWrite),
    },
    Condition {
        rule: "an acknowledgement waits for the disk",
        file: LIB,
        edit: (HELD, "Vote | VoteResp | PreVote | PreVoteResp =>"),
        failure: ("crash", LostWrite),
    },
    Condition {
        rule: "a vote waits for the disk",
        file: LIB,
        edit: (HELD, "AppResp | Vote | PreVote | PreVoteResp =>"),
        failure: ("crash", TwoLeaders),
    },
    Condition {
        rule: "a leader counts its own copy when that is durable",
        file: REPLICATION,
        edit: (
            "|peer| peer.matched);",
            "|peer| if id == self.config.id { self.tail.last_index() } else { peer.matched });",
        ),
        failure: ("crash", LostWrite),
    },
    Condition {
        rule: "a heartbeat commits only what its receiver has acknowledged",
        file: REPLICATION,
        edit: ("peer.matched.min(self.commit)", "self.commit"),
        failure: ("elections", Contradiction),
    },
    Condition {
        rule: "a new leader answers reads after its first commit",
        file: CONFIRMATION,
        edit: ("let knows_commit = self.knows_commit();", "let knows_commit = true;"),
        failure: ("first-read", StaleRead),
    },
    Condition {
        rule: "a leader that asks itself counts once",
        file: CONFIRMATION,
        edit: (QUORUM, "self.voters.is_voter(other)"),
        failure: ("late-answer", StaleRead),
    },
    Condition {
        rule: "a learner that asks does not count",
        file: CONFIRMATION,
        edit: (QUORUM, "other != self.config.id"),
        failure: ("learner-read", StaleRead),
    },
    Condition {
        rule: "a leader and one voter that asks are no quorum of five",
        file: CONFIRMATION,
        edit: (QUORUM, "other != self.config.id && self.voters.is_voter(other)"),
        failure: ("five-voters", StaleRead),
    },
    Condition {
        rule: "a leader and the member that asks are a quorum of the outgoing voters",
        file: CONFIRMATION,
        edit: (QUORUM, "crate::quorum::majority_vote(&self.voters.state().voters, is_in_term) == Tally::Won"),
        failure: ("joint-read", StaleRead),
    },
    Condition {
        rule: "a leader and the member that asks are a quorum of the incoming voters",
        file: CONFIRMATION,
        edit: (
            QUORUM,
            "self.voters.tally(is_in_term) == Tally::Won || self.voters.is_joint() \
             && crate::quorum::majority_vote(&self.voters.state().voters_outgoing, is_in_term) == Tally::Won",
        ),
        failure: ("read-after-joint", StaleRead),
    },
    Condition {
        rule: "a member that asks discards an answer of an older term",
        file: STEP,
        edit: ("|| message.term == self.term {", "|| message.term == self.term || message.kind == ReadIndexResp {"),
        failure: ("late-answer", StaleRead),
    },
    Condition {
        rule: "a member that asks reuses no context after a restart",
        file: "testing/model/src/step.rs",
        edit: ("let context = Bytes::from(vec![serial]);", "let context = Bytes::from(vec![0]);"),
        failure: ("read-after-crash", StaleRead),
    },
    Condition {
        rule: "a member that asks confirms no other read",
        file: CONFIRMATION,
        edit: (
            "self.answer_read(request, commit);",
            "if let State::Leader(it) = &mut self.state { it.reads.answered(from, &it.reads.heartbeat_context()); } \
             self.confirm_reads(); self.answer_read(request, commit);",
        ),
        failure: ("late-read", StaleRead),
    },
    Condition {
        rule: "only the leader of the forwarder's term confirms a renewal without a round",
        file: CONFIRMATION,
        edit: (" && forwarder.term == self.term", ""),
        failure: ("renewal", StaleRenewal),
    },
    Condition {
        rule: "a new leader confirms a renewal after its first commit",
        file: CONFIRMATION,
        edit: ("leads_its_term && self.knows_commit()", "leads_its_term"),
        failure: ("first-renewal", StaleRenewal),
    },
    Condition {
        rule: "a leader and the forwarder of a renewal are a quorum",
        file: CONFIRMATION,
        edit: (" && self.is_quorum_with(forwarder.id)", ""),
        failure: ("learner-renewal", StaleRenewal),
    },
    Condition {
        rule: "a late response to a heartbeat confirms no later read",
        file: "core/raft/src/read.rs",
        edit: ("*best = position.max(*best);", "*best = self.confirmed + self.waiting.len() as u64;"),
        failure: ("late-read", StaleRead),
    },
    Condition {
        rule: "only the leader of its term appends a bound proposal",
        file: STEP,
        edit: ("if bound.is_some_and(", "if false && bound.is_some_and("),
        failure: ("resend", AppliedTwice),
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Bounds;

    #[test]
    fn each_condition_names_one_place_in_the_source_and_a_check() {
        let crates = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for Condition { rule, file, edit, failure } in CONDITIONS {
            let source = std::fs::read_to_string(crates.join(file)).unwrap();
            assert_eq!(source.matches(edit.0).count(), 1, "{rule}");
            assert!(Bounds::named(failure.0).is_some(), "{rule}");
        }
    }
}
