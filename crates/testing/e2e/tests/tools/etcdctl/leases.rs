//! Leases.

use crate::support::{Etcd, both, ours, run_until, succeed};

/// Masks the remaining TTL of a 500 s lease.
fn without_seconds(text: String) -> String {
    (480..500).fold(text, |text, left| text.replace(&left.to_string(), "500"))
}

#[test]
fn leases() {
    let member = Etcd::single();
    let ours_of = |line: &str| succeed(&member.endpoint, line);
    let same = |line: &str| {
        let [ours, theirs] = both(&member.endpoint, line).map(|outcome| outcome.map(without_seconds));
        assert_eq!(ours, theirs, "{line}");
        ours.text()
    };
    // Each grant returns a different id, so only ours is checked.
    let text = ours_of("lease grant 500");
    let id = text.split(' ').nth(1).expect("an id").to_owned();
    assert_eq!(id.len(), 16);
    assert_eq!(text, format!("lease {id} granted with TTL(500s)\n"));
    let decimal = i64::from_str_radix(&id, 16).expect("hexadecimal");

    assert_eq!(same(&format!("put k1 v --lease {id}")), "OK\n");
    for format in ["simple", "json", "fields"] {
        same(&format!("lease list -w {format}"));
        same(&format!("lease keep-alive {id} --once -w {format}"));
        same(&format!("lease timetolive {id} -w {format}"));
        same(&format!("lease timetolive {id} --keys -w {format}"));
        same(&format!("lease timetolive 12 --keys -w {format}"));
        same(&format!("lease keep-alive 12 -w {format}"));
        same(&format!("get k1 -w {format}"));
    }
    let kept = run_until(&ours(), &member.endpoint, &format!("lease keep-alive {id}"), "", 1);
    assert_eq!(kept, format!("lease {id} keepalived with TTL(500)"));

    let granted = ours_of("lease grant 500 -w json");
    assert!(granted.contains("\"TTL\":500,\"Error\":\"\"}\n"), "{granted}");
    let fields = ours_of("--hex lease list -w fields");
    assert!(fields.contains(&format!("\"ID\" : {id}\n")));
    assert!(!fields.contains(&decimal.to_string()));

    assert_eq!(ours_of(&format!("lease revoke {id}")), format!("lease {id} revoked\n"));
    same(&format!("lease revoke {id}"));
    assert_eq!(same("get k1"), "");
    let granted = ours_of("lease grant 500");
    let id = granted.split(' ').nth(1).expect("an id");
    for command in ["list", "timetolive 12", "grant 5", &format!("keep-alive --once {id}")] {
        same(&format!("lease {command} -w protobuf"));
    }
}
