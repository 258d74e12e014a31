//! `user` and `role`: arguments, prompts and output formats.

use super::pair::MemberPair;

#[test]
fn every_command_in_every_format() {
    let pair = MemberPair::new();
    for format in ["simple --hex", "json", "fields", "protobuf", "table"] {
        for line in [
            "role list",
            "user add <é>:secret",
            "role add r",
            "role grant-permission r read a",
            "role grant-permission r ReadWrite b --prefix",
            "user grant-role <é> r",
            "user passwd <é> --interactive=false",
            "user get <é>",
            "user get <é> --detail",
            "user list",
            "role get r",
            "role list",
            "role revoke-permission r a",
            "user revoke-role <é> r",
            "role delete r",
            "user delete <é>",
        ] {
            pair.same_with(&format!("{line} -w {format}").split(' ').collect::<Vec<_>>(), "password\n");
        }
    }
}

#[test]
fn ranges_of_permissions() {
    let pair = MemberPair::new();
    pair.same("role add r");
    // A leading space makes the key empty.
    let valid = ["a", "b d", "e --prefix", "f --from-key", " --prefix", " --from-key"];
    let invalid = ["b a", "a b --prefix", "a b --from-key", "a --prefix --from-key"];
    for range in valid.iter().chain(&invalid) {
        pair.same(&format!("role grant-permission r write {range}"));
    }
    assert!(pair.same("role get r").text().contains("\t[e, f) (prefix e)\n"));
    for range in valid.iter().chain(&invalid) {
        pair.same(&format!("role revoke-permission r {range}"));
    }
    assert_eq!(pair.same("role get r").text(), "Role r\nKV Read:\nKV Write:\n");
}

#[test]
fn invalid_arguments_and_unknown_names() {
    let pair = MemberPair::new();
    for (group, commands) in [
        ("auth", "enable disable"),
        ("user", "add delete get list passwd grant-role revoke-role"),
        ("role", "add delete get list grant-permission revoke-permission"),
    ] {
        for command in commands.split(' ') {
            let [ours, mut theirs] = pair.both(&format!("{group} {command} --help"));
            // etcd's help has the meaning of `--interactive` reversed.
            for start in ["If true, read", "Read"] {
                let reversed = format!("{start} password from stdin instead of interactive terminal");
                let corrected = "Ask for the password twice; if false, read one word from stdin";
                theirs.stdout = theirs.text().replace(&reversed, corrected).into();
            }
            assert_eq!(ours, theirs, "{group} {command}");
            pair.same(&format!("{group} {command}"));
            pair.same(&format!("{group} {command} a b c"));
        }
    }
    for line in ["user add :x", "user add  --no-password", "role add ", "user get a", "user grant-role a b"] {
        assert_ne!(pair.same(line).exit, Some(0), "{line}");
    }
    assert_eq!(pair.same(&format!("user add a:{}", "x".repeat(73))).exit, Some(1));
}

#[test]
fn sources_of_passwords() {
    let pair = MemberPair::new();
    let exit = |line: &str, input| pair.same_with(&line.split(' ').collect::<Vec<_>>(), input).exit;
    for input in ["", "\n", "one\n", "one\ntwo\n"] {
        assert_eq!(exit("user add root", input), Some(128));
    }
    for (line, input) in [
        ("user add root", "two words\r\ntwo words"),
        ("user add a --interactive=false", "  first \n"),
        ("user add b:c:d", ""),
        ("user add e:f --new-user-password g", ""),
        ("user add h:i --no-password", ""),
        ("auth enable", ""),
        ("user get root --detail --user root", "two words\n"),
        ("user get a --user a:first", ""),
        ("user get b --user b:c:d", ""),
        ("user get e:f --user e:f --password g", ""),
        ("user passwd a --user root", "new\nnew\ntwo words\n"),
        ("user passwd b --user root --interactive=false", "newer\ntwo words\n"),
        ("user get a --user a:new", ""),
        ("user get b --user b:newer", ""),
    ] {
        assert_eq!(exit(line, input), Some(0), "{line}");
    }
    for flags in ["--user h:i --password j", "--user a", "--user a:", "--user :new", "--password new"] {
        assert_ne!(exit(&format!("user get a {flags}"), ""), Some(0), "{flags}");
    }
}
