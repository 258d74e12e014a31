//! `testdata` has values that kube-apiserver 1.34 has stored, and what kubectl has printed for them.

use super::*;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde_json::json;

const POD: &[u8] = include_bytes!("../testdata/pod.pb");
const SECRET: &[u8] = include_bytes!("../testdata/secret.pb");

/// A length-delimited field.
fn field(number: u32, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut bytes);
    encode_varint(content.as_ref().len() as u64, &mut bytes);
    [&bytes, content.as_ref()].concat()
}

fn envelope(version: &str, kind: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    [b"k8s\0".to_vec(), field(1, [field(1, version), field(2, kind)].concat()), field(2, fields.concat())].concat()
}

impl Object {
    fn yaml(&self, secrets: Secrets) -> String {
        self.text(View { secrets, managed_fields: false }, None)
    }
}

#[track_caller]
fn object(value: &[u8]) -> Object {
    match decode(value) {
        Decoded::Object(object) => object,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stored_objects_agree_with_kubectl() {
    for (stored, printed) in [
        (POD, include_str!("../testdata/pod.json")),
        (SECRET, include_str!("../testdata/secret.json")),
        (include_bytes!("../testdata/lease.pb"), include_str!("../testdata/lease.json")),
        (include_bytes!("../testdata/role.pb"), include_str!("../testdata/role.json")),
    ] {
        assert_eq!(object(stored).json(), &serde_json::from_str::<Value>(printed).unwrap());
        assert_eq!(object(printed.as_bytes()), object(stored), "JSON is a storage format too");
    }
}

#[test]
fn managed_fields_are_shown_on_request() {
    let text = |managed_fields| decode(POD).text(View { managed_fields, ..View::default() }, None).unwrap();
    assert_eq!([false, true].map(|is_on| text(is_on).contains("\n  managedFields:\n")), [false, true]);
}

#[test]
fn unknown_kinds_and_fields_appear_by_number() {
    let spec = [field(1, "a"), field(1, "b"), vec![2 << 3, 7], field(3, "two\nlines"), field(4, [0xff])].concat();
    let value = envelope("new.io/v1", "Thing", &[field(1, field(1, "one")), field(2, spec)]);
    let spec = json!({"1": ["a", "b"], "2": 7, "3": "two\nlines", "4": "/w=="});
    let expected = json!({"apiVersion": "new.io/v1", "kind": "Thing", "metadata": {"name": "one"}, "2": spec});
    assert_eq!(object(&value).json(), &expected);

    // The second field of a volume is inline.
    let volume = [field(1, "data"), field(2, field(99, "inner")), field(99, "outer")].concat();
    let pod = object(&envelope("v1", "Pod", &[field(2, field(1, volume))]));
    assert_eq!(pod.json()["spec"]["volumes"], json!([{"name": "data", "2.99": "inner", "99": "outer"}]));
}

#[test]
fn wrappers_are_replaced_by_their_values() {
    let maximum = [vec![9 << 3 | 1], 10f64.to_le_bytes().to_vec()].concat();
    let schema =
        [field(8, field(1, r#"{"a":1}"#)), maximum, field(24, field(2, field(5, "string"))), field(30, [8, 0])];
    let version = field(4, field(1, schema.concat()));
    let value = envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition", &[field(2, field(7, version))]);
    let expected =
        json!({"default": {"a": 1}, "maximum": 10, "items": [{"type": "string"}], "additionalProperties": false});
    assert_eq!(object(&value).json()["spec"]["versions"][0]["schema"]["openAPIV3Schema"], expected);
}

#[test]
fn a_secret_shows_only_the_names_of_its_entries() {
    let masked = object(SECRET).yaml(Secrets::Masked);
    assert!(masked.contains("\ndata:\n  empty: (masked)\n  password: (masked)\n  user: (masked)\n"), "{masked}");
    assert!(masked.contains("last-applied-configuration: (masked)\n"), "{masked}");
    assert!(object(SECRET).yaml(Secrets::Shown).contains("  password: aHVudGVyMg==\n"));

    let metadata = [field(12, [field(1, "copy"), field(2, r#"{"p":"hunter2"}"#)].concat()), field(99, "hunter2")];
    let entry = [field(1, "p"), field(2, "hunter2")].concat();
    let fields = [field(1, metadata.concat()), field(4, entry), field(99, "hunter2")];
    for version in ["v1", "v2"] {
        let secret = object(&envelope(version, "Secret", &fields));
        assert_eq!(secret.yaml(Secrets::Shown).matches("hunter2").count(), 4);
        assert!(!secret.yaml(Secrets::Masked).contains("hunter2"));
    }
}

#[test]
fn the_annotations_of_a_secret_are_masked_except_for_its_service_account() {
    let annotations = json!({"example.com/token": "hunter2", "kubernetes.io/service-account.name": "robot"});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"annotations": annotations}});
    let masked = object(secret.to_string().as_bytes()).yaml(Secrets::Masked);
    assert!(
        masked.ends_with("example.com/token: (masked)\n    kubernetes.io/service-account.name: robot\n"),
        "{masked}"
    );
}

#[test]
fn a_masked_entry_says_whether_it_has_changed() {
    let secret = |data| decode(json!({"apiVersion": "v1", "kind": "Secret", "data": data}).to_string().as_bytes());
    let (before, after) = (secret(json!({"a": "1", "b": "2"})), secret(json!({"a": "1", "b": "3", "c": "4"})));
    let expected = "apiVersion: v1\ndata:\n  a: (masked)\n  b: (masked, changed)\n  c: (masked)\nkind: Secret\n";
    assert_eq!(after.text(View::default(), Some(&before)).unwrap(), expected);
}

#[test]
fn a_damaged_object_is_left_to_the_caller_unless_it_is_a_secret() {
    assert_eq!(decode(&POD[..POD.len() / 2]), Decoded::Other);
    let json = br#"{"kind":"Secret","apiVersion":"v1","data":{"p":"aHVudGVyMg=="#;
    for damaged in [&SECRET[..SECRET.len() - 20], json, &envelope("v1", "Secret", &[vec![2 << 3, 1]])] {
        let text = |secrets| decode(damaged).text(View { secrets, ..View::default() }, None);
        assert_eq!(text(Secrets::Masked).unwrap(), "# a Secret that cannot be decoded; its bytes are masked\n");
        assert_eq!(text(Secrets::Shown), None);
    }
}

#[test]
fn other_values_are_named_or_left_alone() {
    let summary = |value: &[u8]| decode(value).summary(Secrets::Masked);
    assert_eq!(summary(POD).unwrap(), "Pod shop/database-0");
    let named = "encrypted by Kubernetes with the provider kms and the key \\u001bvault";
    assert_eq!(summary(b"k8s:enc:kms:v2:\x1bvault:\xff:\0").unwrap(), named);
    assert_eq!(decode(b"\xd9\xd9\xf7\xa1\x4aapiVersion\x42v1"), Decoded::Cbor);
    for other in ["", "k8s\0", "k8s:enc:kms", r#"{"kind":"Secret"}"#, r#"{"apiVersion":1,"kind":"a"}"#, "[]"] {
        assert_eq!(summary(other.as_bytes()), None, "{other}");
    }
}

#[test]
fn depth_and_size_are_bounded() {
    let nested = |number| (0..2000).fold(Vec::new(), |inner, _| field(number, inner));
    let schema = field(2, field(7, field(4, field(1, nested(28)))));
    assert_eq!(decode(&envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition", &[schema])), Decoded::Other);
    // What is unknown and too deep is shown as bytes.
    let unknown = object(&envelope("new.io/v1", "Thing", &[nested(2)]));
    assert_eq!(unknown.yaml(Secrets::Masked).lines().count(), 103);

    let many = field(2, "").repeat(200_000);
    assert_eq!(decode(&envelope("v1", "Pod", &[field(2, &many)])), Decoded::Other);
    assert_eq!(decode(&envelope("new.io/v1", "Thing", &[field(2, &many)])), Decoded::Other);
    for spec in ["[".repeat(500) + &"]".repeat(500), format!("[{}0]", "0,".repeat(200_000))] {
        assert_eq!(decode(format!(r#"{{"apiVersion":"v1","kind":"A","spec":{spec}}}"#).as_bytes()), Decoded::Other);
    }
    assert_eq!(decode(&envelope("v1", "Secret", &[field(3, vec![0; VALUE_BYTES_MAX])])), Decoded::UnreadableSecret);
}

#[test]
fn commas_in_a_string_and_a_distant_time_do_not_prevent_decoding() {
    let custom = json!({"apiVersion": "v1", "kind": "A", "spec": "\",".repeat(300_000)});
    assert_eq!(*object(custom.to_string().as_bytes()).json(), custom);

    const LAST_SECOND: u64 = 253_402_300_799;
    let mut time = vec![1 << 3];
    encode_varint(LAST_SECOND, &mut time);
    let pod = object(&envelope("v1", "Pod", &[field(1, field(8, time))]));
    assert_eq!(pod.json()["metadata"]["creationTimestamp"], json!({"1": LAST_SECOND}));
}
