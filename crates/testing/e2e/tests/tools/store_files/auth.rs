//! Sends random requests of random users to etcd 3.7. Applying its log must give the same refusals and the same
//! database.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use store::Reply;

use super::*;

const USERS: [&str; 4] = ["root", "ann", "bob", ""];
const ROLES: [&str; 4] = ["root", "one", "two", ""];
const KEYS: [&str; 10] = ["\0", "a", "a\0", "b", "b\0", "c", "d", "e", "f", "g"];

/// Generates requests.
struct Grammar(fastrand::Rng);

impl Grammar {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.usize(..all.len())]
    }

    /// A single key or a range, which may be open, empty or reversed, together with these fields.
    fn range(&mut self, mut fields: Value) -> Value {
        fields["key"] = STANDARD.encode(self.pick(&KEYS)).into();
        if self.0.usize(..3) > 0 {
            fields["range_end"] = STANDARD.encode(self.pick(&KEYS)).into();
        }
        fields
    }

    fn grant(&mut self, role: &str) -> (&'static str, Value) {
        let kind = json!({ "permType": self.pick(&[0, 1, 2, 2, 2, 7]) });
        ("auth/role/grant", json!({ "name": role, "perm": self.range(kind) }))
    }

    fn management(&mut self) -> (&'static str, Value) {
        let (user, role) = (self.pick(&USERS), self.pick(&ROLES));
        match self.0.usize(..20) {
            0 => ("auth/disable", json!({})),
            1..=3 => ("auth/enable", json!({})),
            4..=6 => {
                let options = json!({ "no_password": user != "root" && self.0.usize(..3) == 0 });
                ("auth/user/add", json!({ "name": user, "password": "p", "options": options }))
            }
            7 => ("auth/user/delete", json!({ "name": user })),
            8 => (
                "auth/user/changepw",
                json!({ "name": "bob", "hashedPassword": self.pick(&["YR==", "YQ", "Y\nQ==", ""]) }),
            ),
            9..=11 => ("auth/user/grant", json!({ "user": user, "role": role })),
            12 => ("auth/user/revoke", json!({ "name": user, "role": role })),
            13 => ("auth/user/get", json!({ "name": user })),
            14 => ("auth/role/get", json!({ "role": role })),
            15 => ("auth/role/add", json!({ "name": role })),
            16 => ("auth/role/delete", json!({ "role": role })),
            17 => ("auth/role/revoke", self.range(json!({ "role": role }))),
            _ => self.grant(role),
        }
    }

    fn write(&mut self) -> (&'static str, Value) {
        let (prev_kv, lease) = (self.0.usize(..3) == 0, self.0.usize(..3));
        let put = json!({ "key": STANDARD.encode(self.pick(&KEYS)), "lease": lease, "prev_kv": prev_kv });
        match self.0.usize(..10) {
            0 => ("lease/grant", json!({ "ID": 1, "TTL": 36_000 })),
            1 => ("lease/revoke", json!({ "ID": lease })),
            2 | 3 => ("kv/put", put),
            4 => ("kv/txn", json!({ "compare": [self.range(json!({}))], "success": [{ "requestPut": put }] })),
            5 => {
                let nested = json!({ "failure": [{ "requestRange": self.range(json!({})) }] });
                ("kv/txn", json!({ "success": [{ "requestPut": put }], "failure": [{ "requestTxn": nested }] }))
            }
            _ => ("kv/deleterange", self.range(json!({ "prev_kv": prev_kv }))),
        }
    }
}

/// A client whose requests each become one entry.
struct Recorder {
    etcd: Etcd,
    token: Option<String>,
    /// Each request with its error message.
    sent: Vec<(String, Option<String>)>,
}

impl Recorder {
    /// Continues as nobody if the login is refused.
    fn log_in(&mut self, user: &str) {
        let response = self.etcd.post("auth/authenticate", &json!({ "name": user, "password": "p" }).to_string());
        self.token = response["token"].as_str().map(str::to_owned);
    }

    fn send(&mut self, (path, body): (&str, Value)) {
        let response = self.etcd.post_as(self.token.as_deref(), path, &body.to_string());
        self.sent.push((format!("{path} {body}"), response["message"].as_str().map(str::to_owned)));
    }

    /// Gives `ann` new roles, and writes as `ann`.
    fn probe_permissions(&mut self, grammar: &mut Grammar) {
        self.log_in("root");
        for role in ["one", "two"] {
            self.send(("auth/role/delete", json!({ "role": role })));
            self.send(("auth/role/add", json!({ "name": role })));
            self.send(("auth/user/grant", json!({ "user": "ann", "role": role })));
            (0..grammar.0.usize(2..10)).for_each(|_| self.send(grammar.grant(role)));
        }
        (0..5).for_each(|_| self.send(grammar.write()));
        self.log_in("ann");
        (0..50).for_each(|_| self.send(grammar.write()));
    }
}

#[test]
fn auth_entries_are_applied_as_in_etcd() {
    let mut client = Recorder { etcd: Etcd::single(), token: None, sent: Vec::new() };
    let mut grammar = Grammar(fastrand::Rng::with_seed(1));

    // This role passes through all the lengths for which Go sorts differently.
    client.send(("auth/role/add", json!({ "name": "long" })));
    (0..110).for_each(|_| client.send(grammar.grant("long")));
    client.send(("auth/user/add", json!({ "name": "root", "password": "p" })));
    client.send(("auth/user/add", json!({ "name": "ann", "password": "p" })));
    client.send(("auth/user/grant", json!({ "user": "root", "role": "root" })));
    client.send(("auth/enable", json!({})));
    (0..12).for_each(|_| client.probe_permissions(&mut grammar));
    for _ in 0..400 {
        client.log_in(grammar.pick(&["root", "root", "root", "ann", ""]));
        client.send(grammar.management());
    }
    let saved = client.etcd.path("saved.db");
    client.etcd.ctl(&["snapshot", "save", &saved, "--user", "root:p"]);
    let saved = fs::read(&saved).unwrap();
    // etcd writes the commit index of an entry to its log together with later entries.
    for _ in 0..2 {
        client.etcd.post("auth/user/list", "{}");
    }

    let entries = committed(&client.etcd);
    let new_store = || Store::create(&SimDisk::new(1, SimFaults::default()), "store", Settings::default()).unwrap();
    let mut store = new_store();
    let mut outcomes = store.apply(&entries, &|_| true).unwrap().outcomes;
    // The health check at the start lists alarms.
    outcomes.retain(|(_, outcome)| !matches!(outcome, Ok(Reply::Done | Reply::Login(_) | Reply::Alarm(_))));
    assert!(outcomes.len() >= client.sent.len());
    let refused = client.sent.iter().filter(|(_, error)| error.is_some()).count();
    assert!((100..client.sent.len() - 100).contains(&refused), "{refused} of {} are refused", client.sent.len());
    for ((request, theirs), (_, ours)) in client.sent.iter().zip(outcomes) {
        assert_eq!(ours.err().map(store::Refusal::message), theirs.as_deref(), "{request}");
    }

    let mut installed = new_store();
    installed.import(&saved, Default::default(), store::Term(1)).unwrap();
    let theirs = pairs(&saved);
    for ours in [pairs(&image_of(&store)), pairs(&image_of(&installed))] {
        for bucket in ["auth", "authRoles", "authUsers", "key", "lease"] {
            assert_eq!(ours[bucket.as_bytes()], theirs[bucket.as_bytes()], "{bucket}");
        }
    }
}
