//! Round trips, and files as people edit them.

use std::collections::BTreeMap;

use crate::unparsed::COLLECTION_BYTES_MAX;
use crate::{Error, File, Format, Incomplete, Writer};

fn read(text: impl AsRef<[u8]>) -> Result<File, Error> {
    File::read(&mut text.as_ref())
}

/// The entries as `key=value`, separated by `|`.
fn pairs(text: &str) -> String {
    let file = read(text).unwrap_or_else(|error| panic!("{error} in {text:?}"));
    let pairs = file.entries.iter().map(|entry| [entry.key, b"=", entry.value].concat());
    pairs.map(|pair| String::from_utf8_lossy(&pair).into_owned()).collect::<Vec<_>>().join("|")
}

#[track_caller]
fn assert_refused(text: impl AsRef<[u8]>, line: usize, part: &str) {
    let shown = String::from_utf8_lossy(text.as_ref()).into_owned();
    let error = read(text).expect_err(&shown);
    assert!(error.line == line && error.message.contains(part), "{error} for {shown:?}");
}

fn example(format: Format) -> String {
    let mut writer = Writer::new(format, b"/a/");
    writer.add(b"/a/b", b"no", false);
    writer.add(b"/a/c", b"me", true);
    writer.add(b"/a/d", "größe\n\n  x\n".as_bytes(), false);
    writer.add(b"/a/\xff", b"\0", false);
    writer.finish()
}

#[test]
fn the_layout_of_both_formats() {
    let yaml = "prefix: /a/\nkeys:\n  /a/b: \"no\"\n  /a/d: |\n    größe\n\n      x\n  \
                !!binary L2Ev/w==: !!binary AA==\nleased:\n  /a/c: me\nbinary: true\ncomplete: true\n";
    assert_eq!(example(Format::Yaml), yaml);
    let json = r#"{
  "prefix": "/a/",
  "keys": {
    "/a/b": "no",
    "/a/d": "größe\n\n  x\n",
    "!!binary L2Ev/w==": "!!binary AA=="
  },
  "leased": {
    "/a/c": "me"
  }
}
"#;
    assert_eq!(example(Format::Json), json);
}

fn random_bytes(random: &mut fastrand::Rng) -> Vec<u8> {
    const PARTS: &str = "a|b|0|1|.|-|--|---|...| |  |\n|\n|\n\n|\r|\t|#|:|?|,|'|\"|\\|!|!!binary |&|*|>|%|@|`|\
                         [|]|{|}|~|<<|null|no|é|😀|\u{a0}|\u{85}|\u{2028}|\u{200b}|\u{feff}|\u{fffe}|\u{1b}|\
                         \u{7f}|complete: true";
    let parts: Vec<&str> = PARTS.split('|').chain(["|"]).collect();
    match random.u8(..20) {
        0 => (0..random.usize(..20)).map(|_| random.u8(..)).collect(),
        1 => parts[random.usize(..parts.len())].repeat(random.usize(..1500)).into(),
        2 => (0..random.usize(..5)).map(|_| random.char(..)).collect::<String>().into(),
        _ => (0..random.usize(..7)).flat_map(|_| parts[random.usize(..parts.len())].bytes()).collect(),
    }
}

#[test]
fn any_bytes_survive_the_round_trip_also_with_crlf_and_a_byte_order_mark() {
    for seed in 0..3000 {
        let random = &mut fastrand::Rng::with_seed(seed);
        let prefix = if random.bool() { random_bytes(random) } else { Vec::new() };
        let mut entries = BTreeMap::new();
        for _ in 0..random.usize(..8) {
            let key = [&prefix[..], &random_bytes(random)].concat();
            entries.insert(key, (random_bytes(random), random.u8(..4) == 0));
        }
        entries.remove(&Vec::new());

        let mut writer = Writer::new(if random.bool() { Format::Yaml } else { Format::Json }, &prefix);
        let mut text = String::new();
        for (key, (value, is_leased)) in &entries {
            writer.add(key, value, *is_leased);
            text.extend(writer.take(30));
        }
        text += &writer.finish();
        assert!(!text.contains(|character: char| character.is_control() && !"\n\t".contains(character)), "{text:?}");
        if random.bool() {
            text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        }

        let file = read(&text).unwrap_or_else(|error| panic!("{error} in {text:?}"));
        let found = file.entries.iter().map(|entry| (entry.key.to_vec(), (entry.value.to_vec(), entry.is_leased)));
        assert_eq!(found.collect::<Vec<_>>(), Vec::from_iter(entries), "{text:?}");
        assert_eq!(file.prefix, Some(prefix));
    }
}

#[test]
fn a_dump_that_is_cut_off_anywhere_is_refused() {
    for text in [Format::Yaml, Format::Json].map(example) {
        for length in 0..text.trim_end().len() {
            assert!(read(&text.as_bytes()[..length]).is_err(), "{length} bytes of {text}");
        }
    }
}

#[test]
fn scalars_stay_as_typed() {
    for typed in ["no", "010", "1.10", "~", "null", "0x1F", "1e3", "2026-01-02", "a#b", "C:\\new", "12:30"] {
        assert_eq!(pairs(&format!("keys:\n  {typed}: {typed} # a comment\n")), format!("{typed}={typed}"));
    }
    assert_eq!(pairs("---\nkeys:\n  b: 'x #y' #z\n  a: !!str 1\n  c: \"\"\n...\n"), "a=1|b=x #y|c=");
    assert_eq!(pairs("keys:\r  a: |\r    x #y\r    z\r  b: !!binary |\r    eH\r    k=\r"), "a=x #y\nz\n|b=xy");
    assert_eq!(
        pairs(r#" {"keys": {"a": 1.10, "b": 010, "c": true, "d": "\ud83d\ude00"}}"#),
        "a=1.10|b=010|c=true|d=😀"
    );
}

#[test]
fn yaml_that_may_mean_something_else_is_refused_with_its_line() {
    for (entry, part) in [
        ("  b:", "has no value"),
        ("  b: #fff", "has no value"),
        ("  b: x #1", "# begins a comment"),
        ("  b: é\t #1", "# begins a comment"),
        ("  b: {\"c\": 1}", "a mapping or a list"),
        ("  b: [1]", "a mapping or a list"),
        ("  b:\n    c: 1", "a mapping or a list"),
        ("  b: &x y", "anchors"),
        ("  b: *x", "in quotes"),
        ("  b: !x y", "is a tag"),
        ("  b: !secret", "is a tag"),
        ("  b: ! y", "is a tag"),
        ("  b: >", "no indented lines"),
        ("  b: !!binary x", "base64"),
        ("  b: '!!binary AA=='", "within a string"),
        ("  b: x\n    c:1", "continues on the next line"),
        ("  b: \"x\n    c: y\"", "continues on the next line"),
        ("  b: x: y", "in quotes"),
        ("\tb: 1", "tab"),
        ("  \u{a0}b: 1", "invisible"),
        ("  b: \u{1}", "control character"),
        ("  \"a\": 2", "also in line 2"),
        ("  !!binary YQ==: 2", "also in line 2"),
        ("  \"\": 2", "must not be empty"),
        ("b: 1", "indent it"),
        ("keys:", "occurs twice"),
        ("---\nkeys:", "second document"),
        ("complete: false", "complete: true"),
    ] {
        for line_break in ["\n", "\r\n"] {
            assert_refused(format!("keys:\n  a: 1\n{entry}\n").replace('\n', line_break), 3, part);
        }
    }
    assert_refused("keys:\n  a: 1\nleased:\n  a: 1\n", 4, "also in line 2");
    assert_refused("complete: true\nkeys:\n  a: 1\n", 4, "move `complete: true` to its end");
    assert_refused("prefix: /a/\nkeys:\n  /b: 1\ncomplete: true\n", 3, "does not begin with");
    assert_refused("/a/b\nvalue\n", 1, "must begin with");
    assert_refused("# nothing\n", 1, "empty");
}

#[test]
fn json_that_may_mean_something_else_is_refused_with_its_line() {
    for (entry, part) in [
        (r#""a": "2"}}"#, "also in line 1"),
        (r#""b": null}}"#, "has no value"),
        (r#""b": {"c": 1}}}"#, "a mapping or a list"),
        (r#""b": no}}"#, "double quotes"),
        (r#""b": "\ud83d"}}"#, "surrogate"),
        (r#""b": "1" "c": "2"}}"#, "`,`"),
        (r#"}}"#, "a name in double quotes"),
        (r#""b": "1"}} {}"#, "text follows"),
        (r#""b": "1"}"#, "cut off"),
        (r#""b": "1"}, "count": 2}"#, "unknown"),
    ] {
        assert_refused(format!("{{\"keys\": {{\"a\": \"1\",\r\n{entry}"), 2, part);
    }
}

#[test]
fn another_encoding_needs_a_byte_order_mark() {
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let encode = |text: &str| text.encode_utf16().flat_map(unit).collect::<Vec<_>>();
        assert_refused(encode("keys:\n  a: b\n"), 1, "UTF-16");

        let file = read(encode("\u{feff}keys:\r\n  a: grö😀e\r\n")).unwrap();
        assert_eq!(file.entries.get(0).unwrap().value, "grö😀e".as_bytes());
    }
    assert_refused(b"keys:\n  a: b\n  c: gr\xf6\xdfe\n", 3, "UTF-8");
}

#[test]
fn the_output_of_get_is_read_with_its_empty_values_and_leases() {
    let get = |rest: &str| {
        let kvs = r#"[{"key":"L2EvYzI=","version":1,"value":"MQ==","lease":7},{"key":"L2EvYzE=","mod_revision":2}]"#;
        format!(r#"{{"header":{{"cluster_id":14841639068965178418,"revision":3}},"kvs":{kvs}{rest}}}"#)
    };
    assert_eq!(pairs(&get(r#","count":2"#)), "/a/c1=|/a/c2=1");
    let file = read(get(r#","count":"2""#)).unwrap();
    assert_eq!((file.incomplete, file.covered_prefix()), (Some(Incomplete::UnknownRange), &b"/a/c"[..]));
    assert_eq!(file.entries.iter().map(|entry| entry.is_leased).collect::<Vec<_>>(), [false, true]);

    for limited in [r#","more":true,"count":2"#, r#","count":3"#, ""] {
        assert_eq!(read(get(limited)).unwrap().incomplete, Some(Incomplete::Limited));
    }
    assert_refused(r#"{"header":{},"kvs":[{"key":"YQ==","version":1}],"count":1}"#, 1, "--keys-only");
    assert_refused(r#"{"header":{},"kvs":[{"key":"YQ==","value":""}],"count":1}"#, 1, "--keys-only");
    assert_refused(r#"{"header":{},"count":1}"#, 1, "--count-only");
    assert_refused(r#"{"kvs":[{"key":"YQ==","valeu":"YQ=="}]}"#, 1, "unknown or repeated");
}

#[test]
fn only_a_whole_file_with_keys_allows_pruning() {
    let incomplete = |text: &str| read(text).unwrap().incomplete;
    assert_eq!(incomplete("keys:\n  a: 1\n"), Some(Incomplete::Unmarked));
    assert_eq!(incomplete("keys:\n  a: 1\ncomplete: True"), None);
    assert_eq!(incomplete(r#"{"keys": {"a": 1}}"#), None);
    assert_eq!(incomplete(&Writer::new(Format::Yaml, b"a").finish()), Some(Incomplete::Empty));
    assert_eq!(incomplete(r#"{"header":{"revision":1}}"#), Some(Incomplete::Empty));
}

#[test]
fn a_line_without_a_key_is_named_although_the_parser_fails_later() {
    for line in ["  /a/new:1", "  /a/new = 1", "<<<<<<< HEAD", "  two"] {
        for before in ["'x'\n  # a comment", "|-\n    one"] {
            assert_refused(format!("---\nkeys:\n  /a/b: {before}\n{line}\n  /a/c: 1\n"), 5, "is not `KEY: VALUE`");
        }
    }
    assert_refused("keys:\n  /j: 1\n  /k:1\n", 3, "is not `KEY: VALUE`");
    assert_refused("keys:\n  /j: 1\ncomplete: true\n  /k: 1\n", 3, "add keys above it");
}

#[test]
fn json_is_written_without_escapes() {
    let mut writer = Writer::new(Format::Yaml, b"a");
    writer.add(b"a", br#"{"b": "\n"}"#, false);
    assert!(writer.finish().contains(r#"a: '{"b": "\n"}'"#));
}

/// The entries of a file, with their leases.
fn entries(text: &str) -> Vec<(Vec<u8>, Vec<u8>, bool)> {
    let file = read(text).unwrap_or_else(|error| panic!("{error} in {text:?}"));
    assert_eq!((file.prefix.as_deref(), file.incomplete), (Some(&b"/a/"[..]), None));
    file.entries.iter().map(|entry| (entry.key.to_vec(), entry.value.to_vec(), entry.is_leased)).collect()
}

#[test]
fn a_dump_means_the_same_after_other_tools_or_is_refused() {
    let dump = include_str!("../testdata/dump.yaml");
    let sorted = include_str!("../testdata/pyyaml.yaml");
    assert_eq!(entries(sorted), entries(dump));
    assert_eq!(entries(include_str!("../testdata/dump-f1e07505.yaml")), entries(dump));

    for without_tags in [include_str!("../testdata/yq.yaml"), include_str!("../testdata/yq.json")] {
        assert!(read(without_tags).unwrap_err().message.contains("lost its tags"));
    }
    for length in sorted.find("keys:").unwrap()..sorted.find("prefix: /").unwrap() {
        assert!(read(&sorted.as_bytes()[..length]).is_err(), "{length} bytes");
    }
}

#[test]
fn lines_that_a_person_has_ended_are_not_joined() {
    let line = "A".repeat(64);
    for quote in ["", "'", "\""] {
        let pem = format!("keys:\n  a: {quote}-----BEGIN X-----\n    {line}\n    -----END X-----{quote}\n");
        assert_refused(pem, 2, "continues on the next line");
        assert_eq!(
            pairs(&format!("keys:\n  ä: {quote}{line} twelve-chars\n    y{quote}\n")),
            format!("ä={line} twelve-chars y")
        );

        let keys = format!("keys:\n  a: {quote}ssh-ed25519 {line} a@b\n    ssh-ed25519 {line} c@d{quote}\n");
        assert_refused(keys, 2, "continues on the next line");
    }
    assert_eq!(
        pairs(&format!("keys:\n  a: 'see the page\n    https://{line}'\n")),
        format!("a=see the page https://{line}")
    );
    assert_refused(format!("keys:\n  a: {line}\n    /app/db/pool:20\n"), 2, "continues on the next line");
    assert_refused("keys:\n  a: '\u{2028}    b'\n", 2, "U+2028");
    assert_refused("keys:\n  a: x\n\n    b:1\n", 2, "continues on the next line");
}

#[test]
fn a_long_collection_is_refused_before_its_end_and_a_long_scalar_is_not() {
    let list = format!("[{}]", "ä,".repeat(COLLECTION_BYTES_MAX));
    for (before, line) in
        [("", 1), ("keys:\n  a: b\n  ", 3), ("\u{feff}# [\r\nkeys:\r\n  \"ä\": b\r\n  ", 4), ("keys: { ", 1)]
    {
        let text = format!("{before}{list}");
        let mut unread = text.as_bytes();
        let error = File::read(&mut unread).unwrap_err();
        assert!(error.line == line && error.message.contains("more than 256 KiB"), "{error}");
        assert!(unread.len() > list.len() / 2);
    }

    let after_comment = format!("keys:\n  #{}\n  {list}", "x".repeat(4 * COLLECTION_BYTES_MAX));
    assert_refused(after_comment, 3, "more than 256 KiB");

    let scalars = format!("keys:\n  a: '{list}'\n  b: |-\n    {list}\n  c: x{list}\n  ? \"{list}\"\n  : d\n");
    assert_eq!(pairs(&scalars), format!("{list}=d|a={list}|b={list}|c=x{list}"));
}
