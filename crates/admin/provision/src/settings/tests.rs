use super::*;

fn parse(text: &str) -> Result<Settings> {
    Settings::parse(Path::new("etcd.yaml"), text.to_owned())
}

#[test]
fn settings_are_read_as_the_server_reads_them() {
    for text in [
        "#é\r\n'a' : \"1,\\x32\"  # c\r\nb:\r\n  a: 0",
        "a: 0\na: [1, 2]\nA: 0\n---\na: 0",
        "b: &b 1,2\nA: *b",
        "b: &b {a: [1, 2]}\n<<: [*b, {a: 0}]",
        "a: >-\n  1,2\n<<: {a: 0}",
        "a: [\n1,\n'2'\n]# c",
        "a: [1,\n2]",
        "a: \"1,\\\n2\"",
    ] {
        assert_eq!(parse(text).unwrap().get("a"), Some("1,2"), "{text:?}");
    }
    let settings = parse("a: ~\nb: {d: 1}\nc: 'null'").unwrap();
    let found = ["a", "b", "c", "d"].map(|name| (settings.has(name), settings.get(name)));
    assert_eq!(found, [(false, None), (true, None), (true, Some("null")), (false, None)]);
}

#[test]
fn edits_keep_comments_and_other_settings() {
    for (old, set, removed) in [
        ("", "a: x\n", ""),
        ("---\n# é", "---\n# é\na: x\n", "---\n# é"),
        (" b: é\r\n...", " b: é\r\n a: x\r\n...", " b: é\r\n..."),
        ("a:  \"é #\\\"\"  # \"c\"", "a:  \"x\"  # \"c\"", "# \"c\""),
        ("a: 'x'", "a: 'x'", ""),
        ("a: z # c\nb: [1,\n2]", "a: x # c\nb: [1,\n  2]", "# c\nb: [1,\n  2]"),
        ("a: # c\nb: 1", "a: x # c\nb: 1", "# c\nb: 1"),
        ("a: 1\na: 2\nA: 3", "a: 1\na: x\nA: 3", ""),
        ("a: [z] # c", "a: x # c", "# c"),
        ("a: # c\n- z # d", "# c\na: x # d", "# c\n# d"),
        ("a: > # c\n é#\n\nb: 1", "# c\na: x\n\nb: 1", "# c\n\nb: 1"),
        ("b: &b [z]\na: *b", "b: &b [z]\na: x", "b: &b [z]\n"),
        ("{}", r#"{"a": "x"}"#, "{}"),
        ("{b: 1}", "{\"a\": \"x\",\n b: 1}", "{b: 1}"),
        ("{a: 1, b: 1}", "{a: \"x\", b: 1}", "{b: 1}"),
        ("{b: 1, a: []}", "{b: 1, a: \"x\"}", "{b: 1}"),
    ] {
        let old = parse(old).unwrap();
        let edits = [old.clone().set("a", Some("x")), old.set("a", None)];
        assert_eq!(edits.map(|new| new.unwrap().text), [set, removed]);
    }
}

#[test]
fn strings_are_quoted_only_if_needed() {
    let written = |value| parse("a:").unwrap().set("a", Some(value)).unwrap().text;
    for value in ["m1=https://[::1]:2380,m2=https://b", "/é", "1h", "--retain=30d"] {
        assert_eq!(written(value), format!("a: {value}"));
    }
    for value in ["", "null", "~", "No", "010", "b: c", "b #c", "b:", "*b", " b", "b\n"] {
        assert_eq!(written(value), format!("a: {value:?}"));
    }
}

#[test]
fn refusals_name_the_line() {
    for result in [
        parse("a: 1\nb: c: d"),
        parse("\na: \"1\nb: 2"),
        parse("\nETCD_NAME=m1"),
        parse("  a: 1\nb: 2"),
        parse("\na: &a [*a]"),
        parse(&format!("a:\n{}", "- ".repeat(1000))),
        parse("\na: &a 1\nb: *a").unwrap().set("a", Some("x")),
        parse("\na: &a [1]\nb: {c: *a}").unwrap().set("a", Some("x")),
        parse("\n<<: {a: 1}").unwrap().set("a", None),
    ] {
        assert!(matches!(&result, Err(Error::Yaml { reason, .. }) if reason.starts_with("line 2: ")), "{result:?}");
    }
}

#[test]
fn a_file_that_no_member_would_read_is_refused_before_it_is_parsed() {
    let error = parse(&format!("[{}", "a,".repeat(FILE_BYTES_MAX))).unwrap_err();
    assert!(error.to_string().contains("larger than 1 MiB"), "{error}");
}
