//! The values of Kubernetes, as `etcdctl` and the console decode them.

use k8s::{Decoded, Secrets, View};
use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value, json};

/// Decodes the input as a value, and also as a name and a text in an object. The YAML has no control characters, and
/// another parser reads the same object from it.
pub fn decode(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let wrapped = json!({"apiVersion": "v1", "kind": "Text", "texts": [text, {&*text: text}]}).to_string();
    for decoded in [input, wrapped.as_bytes()].map(k8s::decode) {
        let masked = decoded.text(View::default(), Some(&decoded)).unwrap_or_default();
        let shown = decoded.text(View { secrets: Secrets::Shown, managed_fields: true }, None).unwrap_or_default();
        assert!(!(masked + &shown).contains(|it: char| it.is_control() && it != '\n' && it != '\t'));
        if let Decoded::Object(object) = decoded {
            let mut events = Parser::new_from_str(&shown).map(|event| event.expect("valid YAML").0).skip(2);
            assert_eq!(read(&mut events), Some(with_numbers_as_text(object.json())), "{shown}");
        }
    }
}

/// The next value, or `None` at the end of a collection.
fn read<'a>(events: &mut impl Iterator<Item = Event<'a>>) -> Option<Value> {
    Some(match events.next()? {
        Event::Scalar(text, ScalarStyle::Plain, ..) => match serde_json::from_str(&text) {
            Ok(Value::Number(_)) => json!(["number", text]),
            other => other.unwrap_or_else(|_| text.into()),
        },
        Event::Scalar(text, ..) => text.into(),
        Event::SequenceStart(..) => std::iter::from_fn(|| read(events)).collect(),
        Event::MappingStart(..) => {
            let entry = || Some((read(events)?.as_str()?.to_owned(), read(events)?));
            std::iter::from_fn(entry).collect::<Map<_, _>>().into()
        }
        _ => return None,
    })
}

/// serde_json may round when it parses a number again.
fn with_numbers_as_text(value: &Value) -> Value {
    match value {
        Value::Number(number) => json!(["number", number.to_string()]),
        Value::Array(items) => items.iter().map(with_numbers_as_text).collect(),
        Value::Object(entries) => entries.iter().map(|(name, value)| (name, with_numbers_as_text(value))).collect(),
        other => other.clone(),
    }
}

/// Stored values, and texts that are hard for YAML.
pub fn seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 8] = [
        include_bytes!("../../../base/k8s/testdata/pod.pb"),
        include_bytes!("../../../base/k8s/testdata/secret.pb"),
        include_bytes!("../../../base/k8s/testdata/lease.pb"),
        include_bytes!("../../../base/k8s/testdata/secret.json"),
        b"k8s:enc:aescbc:v1:first:\x01\x02",
        b"a: b\n\n  - c \n\t\n---\n# d\n",
        b"-a #b",
        b"1e3",
    ];
    seeds.map(<[u8]>::to_vec).into()
}
