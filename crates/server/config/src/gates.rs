//! `--feature-gates`: the names and values of etcd's feature gates.

use std::collections::BTreeMap;

use crate::value_error::ValueError;
use syntax::go::number::parse_bool;

/// etcd 3.7's gates.
const GATES: [Gate; 9] = [
    // No effect: requests are served during a defragmentation.
    alpha("StopGRPCServiceOnDefrag"),
    // The corruption check is always on. The second gate only adds a log line.
    alpha("InitialCorruptCheck"),
    alpha(HASH_CHECK),
    // No effect: reads never wait for writes.
    beta("TxnModeWriteWithSharedBuffer"),
    alpha(LEASE_CHECKPOINT),
    alpha(LEASE_CHECKPOINT_PERSIST),
    alpha(SET_MEMBER_LOCAL_ADDR),
    // No effect: a renewal always confirms leadership first.
    beta("FastLeaseKeepAlive"),
    // No effect: a revocation that is rejected under load is retried until it is accepted.
    alpha("PriorityRequest"),
];

pub(crate) const HASH_CHECK: &str = "CompactHashCheck";
const LEASE_CHECKPOINT: &str = "LeaseCheckpoint";
const LEASE_CHECKPOINT_PERSIST: &str = "LeaseCheckpointPersist";
const SET_MEMBER_LOCAL_ADDR: &str = "SetMemberLocalAddr";

struct Gate {
    name: &'static str,
    /// On by default.
    is_beta: bool,
}

const fn alpha(name: &'static str) -> Gate {
    Gate { name, is_beta: false }
}

const fn beta(name: &'static str) -> Gate {
    Gate { name, is_beta: true }
}

/// The values of the gates that have an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gates {
    /// The leader checkpoints remaining TTLs, so that they survive a leader change. Checkpoints are always persisted.
    pub lease_checkpoint: bool,
    /// Use this member's advertised address as the source address of peer connections.
    pub set_member_local_addr: bool,
}

impl Gates {
    /// Parses `Name=true,Other=false`. The legacy flags apply if the corresponding gate is not named.
    ///
    /// # Errors
    /// An unknown gate, a value that is not a boolean, or `LeaseCheckpointPersist` without `LeaseCheckpoint`.
    pub fn read(text: &str, checkpoint: Option<bool>, persist: Option<bool>) -> Result<Gates, String> {
        let given = pairs(text).map_err(|error| error.to_string())?;
        let set = |gate: &Gate| is_set(gate, &given, checkpoint, persist);
        let is_on = |name| GATES.iter().any(|gate| gate.name == name && set(gate));
        if is_on(LEASE_CHECKPOINT_PERSIST) && !is_on(LEASE_CHECKPOINT) {
            let reason = "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint";
            return Err(format!("{reason} (--feature-gates)"));
        }
        Ok(Gates { lease_checkpoint: is_on(LEASE_CHECKPOINT), set_member_local_addr: is_on(SET_MEMBER_LOCAL_ADDR) })
    }
}

/// Whether a gate is enabled. In order of precedence: its name, its legacy flag, its stage, its default.
fn is_set(gate: &Gate, given: &[(&str, bool)], checkpoint: Option<bool>, persist: Option<bool>) -> bool {
    let legacy = match gate.name {
        LEASE_CHECKPOINT => checkpoint,
        LEASE_CHECKPOINT_PERSIST => persist,
        _ => None,
    };
    let stage = last(given, if gate.is_beta { "AllBeta" } else { "AllAlpha" });
    last(given, gate.name).or(legacy).or(stage).unwrap_or(gate.is_beta)
}

/// The last value given for a gate.
fn last(given: &[(&str, bool)], name: &str) -> Option<bool> {
    given.iter().rev().find(|(given, _)| *given == name).map(|(_, value)| *value)
}

/// A gate's name, its stage, and whether it is enabled.
pub type GateStatus = (&'static str, &'static str, bool);

/// The status of every gate, including `AllAlpha` and `AllBeta`.
///
/// # Errors
/// As [`pairs`].
pub fn all(text: &str, checkpoint: Option<bool>, persist: Option<bool>) -> Result<Vec<GateStatus>, String> {
    let given = pairs(text).map_err(|error| error.to_string())?;
    let stage = |is_beta| if is_beta { "BETA" } else { "ALPHA" };
    let gates = GATES.iter().map(|gate| (gate.name, stage(gate.is_beta), is_set(gate, &given, checkpoint, persist)));
    let stages = [("AllAlpha", false), ("AllBeta", true)];
    let stages = stages.map(|(name, is_beta)| (name, stage(is_beta), last(&given, name).unwrap_or(false)));
    Ok(gates.chain(stages).collect())
}

/// Parses the flag into names and values, in order.
///
/// # Errors
/// etcd's message for an unknown gate or a value that is not a boolean.
pub fn pairs(text: &str) -> Result<Vec<(&str, bool)>, ValueError> {
    let pair = |pair| -> Result<(&str, bool), ValueError> {
        let (name, value) =
            str::split_once(pair, '=').ok_or_else(|| ValueError::Other(format!("missing bool value for {pair}")))?;
        let (name, value) = (name.trim(), value.trim());
        let value =
            parse_bool(value).map_err(|_| ValueError::Unexpected(format!("of {name}={value}: not a boolean")))?;
        if !matches!(name, "AllAlpha" | "AllBeta") && GATES.iter().all(|gate| gate.name != name) {
            return Err(ValueError::Other(format!("unrecognized feature gate: {name}")));
        }
        Ok((name, value))
    };
    text.split(',').map(str::trim).filter(|pair| !pair.is_empty()).map(pair).collect()
}

/// Formats the flag as etcd logs it: deduplicated and sorted by name.
pub fn display(text: &str) -> String {
    let given: BTreeMap<&str, bool> = pairs(text).unwrap_or_default().into_iter().collect();
    given.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<bool, String> {
        Gates::read(text, None, None).map(|gates| gates.lease_checkpoint)
    }

    #[test]
    fn checkpoints_are_off_by_default() {
        assert_eq!(read(""), Ok(false));
        assert_eq!(read("LeaseCheckpoint=true"), Ok(true));
        assert_eq!(read(" LeaseCheckpoint=T , LeaseCheckpointPersist=true"), Ok(true));
        assert_eq!(read("LeaseCheckpoint=true,LeaseCheckpoint=false"), Ok(false), "the last value wins");
        assert_eq!(read("AllBeta=true,TxnModeWriteWithSharedBuffer=false,FastLeaseKeepAlive=false"), Ok(false));
        let legacy = |text| Gates::read(text, Some(true), None).map(|gates| gates.lease_checkpoint);
        assert_eq!((legacy(""), legacy("LeaseCheckpoint=false")), (Ok(true), Ok(false)));
    }

    #[test]
    fn every_gate_is_listed_with_its_stage() {
        let statuses = all("LeaseCheckpoint=true,AllBeta=true", None, Some(true)).unwrap();
        assert_eq!(statuses.len(), GATES.len() + 2);
        for gate in [
            ("LeaseCheckpoint", "ALPHA", true),
            ("LeaseCheckpointPersist", "ALPHA", true),
            ("PriorityRequest", "ALPHA", false),
            ("FastLeaseKeepAlive", "BETA", true),
            ("AllAlpha", "ALPHA", false),
            ("AllBeta", "BETA", true),
        ] {
            assert!(statuses.contains(&gate), "{gate:?} in {statuses:?}");
        }
    }

    #[test]
    fn each_gate_can_be_on() {
        let on = Gates { lease_checkpoint: true, set_member_local_addr: true };
        assert_eq!(Gates::read("AllAlpha=true,AllBeta=true", None, None), Ok(on));
    }

    #[test]
    fn gates_for_always_enabled_checks_are_accepted() {
        for text in ["InitialCorruptCheck=true", "CompactHashCheck=true,InitialCorruptCheck=true"] {
            assert_eq!(read(text), Ok(false), "{text}");
        }
    }

    #[test]
    fn invalid_gates_are_rejected_by_name() {
        for (text, message) in [
            ("LeaseCheckpoints=true", "unrecognized feature gate: LeaseCheckpoints"),
            ("LeaseCheckpoint", "missing bool value for LeaseCheckpoint"),
            ("LeaseCheckpoint=yes", "invalid value of LeaseCheckpoint=yes"),
            ("LeaseCheckpointPersist=true", "requires enabling feature gate LeaseCheckpoint"),
        ] {
            let refused = read(text).expect_err(text);
            assert!(refused.contains(message), "{text}: {refused}");
        }
    }
}
