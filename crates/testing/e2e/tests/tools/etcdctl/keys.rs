//! Keys, values and transactions, in every format.

use super::pair::MemberPair;
use crate::support::Outcome;

#[test]
fn keys_in_every_format() {
    let pair = MemberPair::new();
    assert_eq!(pair.same("put a 1").text(), "OK\n");
    pair.same("put a 2 --prev-kv");
    for format in ["simple", "json", "fields", "protobuf"] {
        pair.same(&format!("put a 3 --prev-kv -w {format}"));
        pair.same(&format!("put b 4 -w={format}"));
        pair.same(&format!("get a --write-out {format}"));
        pair.same(&format!("get a --prefix -w{format}"));
        pair.same(&format!("get --from-key a --limit 1 -w {format}"));
        pair.same(&format!("get nothing -w {format}"));
        pair.same(&format!("get a c --keys-only --order DESCEND -w {format}"));
        pair.same(&format!("del a --prev-kv -w {format}"));
        pair.same(&format!("del b --prefix -w {format}"));
    }
    // Control characters, a space, an empty value and HTML characters.
    pair.same_with(&["put", "odd <&> é\u{1}", "x\ty\"\\\u{2028}"], "");
    pair.same_with(&["put", "empty", "--", ""], "");
    pair.same_with(&["put", "typed"], "from\nstandard input\n");
    pair.same_with(&["put", "--", "-dash", "--value"], "");
    for format in ["simple", "json", "fields", "protobuf"] {
        pair.same_with(&["get", "", "--prefix", "-w", format], "");
        pair.same_with(&["get", "--from-key", "", "--limit=0x2", "-w", format], "");
    }
    pair.same("--hex get --prefix odd");
    pair.same("get --prefix odd --hex=T -w json");
    pair.same("get --prefix e --print-value-only");
    pair.same("get --from-key a --count-only -w fields");
    pair.same("get --from-key a --sort-by modify --order descend --consistency s");
    pair.same("get --from-key a --sort-by VALUE --prefix=false --keys-only");
    pair.same("put typed --ignore-value --prev-kv");
    pair.same("get typed --rev 20 -w json");
    pair.same("get --from-key a --max-mod-rev -1 --min-create-rev 3 --max-create-rev 9");
}

#[test]
fn transactions() {
    let pair = MemberPair::new();
    pair.same("put a 1");
    pair.same("put b 2");
    let txn = "val(\"a\") = \"1\"\nver(\"b\") > \"0\"\n\n\
               put a \"x y\" --prev-kv\nget 'b' \"c\\x41\"\ndel c --prev-kv\n\nget b\n\n";
    for format in ["simple", "fields", "json", "protobuf"] {
        let outcome = pair.same_with(&["txn", "-w", format], txn);
        assert_eq!(outcome.exit, Some(0));
    }
    let outcome = pair.same_with(&["txn", "--interactive"], txn);
    assert!(outcome.text().starts_with("compares:\n"), "{outcome:?}");
    for input in [
        "",
        "\n\n\n",
        "\n\n",
        "foo\n",
        "foo(\"a\") = \"b\"\n",
        "ver(a) = \"b\"\n",
        "ver(\"a\") = \"b\"\n",
        "ver(\"a\")= \"3\"\n",
        "ver(\"a\") = 3\n",
        "ver(\"a\") = \"3\n",
        "( \"a\") = \"3\"\n",
        "val(`a`)   =   `x y`\n\nget a\n\n\n",
        "mod(\"\\141\") < \"99\"\nc(\"a\") != \"0\"\n\nget a --hex\n\n\n",
        "\nput\n",
        "\nfoo a\n",
        "\nput a\n",
        "\nput a 1\nput a 2\n\n\n",
        "\npu a 1\nge b\nde c\n\n\n",
        "\n--limit=1 get a\n--keys-only=true --limit 1 get a\n\n\n",
    ] {
        let [ours, theirs] = pair.both_with(&["txn"], input);
        assert_eq!(ours.text(), theirs.text(), "{input:?}");
        assert_eq!(ours.exit, theirs.exit, "{input:?}");
        // etcd's etcdctl also prints the usage.
        let last = |outcome: &Outcome| outcome.stderr.lines().last().map(str::to_owned);
        assert_eq!(last(&ours), last(&theirs), "{input:?}");
    }
}
