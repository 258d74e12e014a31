//! Numbers, lists and arguments in sentences.

use proto::quoratepb::member_survey::State;
use proto::quoratepb::{MemberSurvey, ReplicaLag};

/// `a`, `a and b`, or `a, b and c`.
pub fn list(names: &[impl AsRef<str>]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// A number with a comma between each three digits.
pub fn grouped(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1000), number % 1000) }
}

/// `1 key` or `2,000 keys`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A duration in the largest unit of which it has at least two, except that seconds begin at one.
pub fn duration(seconds: f64) -> String {
    match seconds {
        ..0.01 => format!("{:.1} ms", seconds * 1e3),
        ..1.0 => format!("{:.0} ms", seconds * 1e3),
        ..10.0 => format!("{seconds:.1} s"),
        ..120.0 => format!("{seconds:.0} s"),
        ..7200.0 => format!("{:.0} minutes", seconds / 60.0),
        ..172_800.0 => format!("{:.0} hours", seconds / 3600.0),
        _ => format!("{:.0} days", seconds / 86_400.0),
    }
}

/// Such as `120 revisions, 3.0 s`. The time is no more precise than a second.
pub fn replica_lag(lag: ReplicaLag) -> String {
    let time = if lag.seconds < 0.5 { "0 s".to_owned() } else { duration(lag.seconds) };
    match lag.revisions {
        Some(revisions) => format!("{}, {time}", count(revisions, "revision")),
        None => format!("unknown for {time}"),
    }
}

/// The state of a member in lower case, such as `no leader`.
pub fn state(member: &MemberSurvey) -> String {
    match member.state() {
        State::Learner if member.is_replica => "replica".to_owned(),
        state => state.as_str_name().to_lowercase().replace('_', " "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_numbers_read_as_english() {
        assert_eq!([list(&["a"]), list(&["a", "b"]), list(&["a", "b", "c"])], ["a", "a and b", "a, b and c"]);
        assert_eq!([count(1, "key"), count(1_002_030, "key")], ["1 key", "1,002,030 keys"]);
        assert_eq!(
            [0.00042, 0.25, 3.0, 900.0, 3e5].map(duration),
            ["0.4 ms", "250 ms", "3.0 s", "15 minutes", "3 days"]
        );
    }
}
