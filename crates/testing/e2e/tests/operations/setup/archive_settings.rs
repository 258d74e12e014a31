//! The settings of a member's archiver are obeyed, or their fault is named.

use super::Setup;
use super::archiver::{expect_archived, start_with};
use crate::archive::encryption::KEYS;

#[tokio::test]
async fn init_sets_the_retention_and_the_recipient_and_a_restore_keeps_them() {
    let (recipient, identity) = KEYS[0];
    let setup =
        Setup::start("settings-init", 1, &format!("--archive backup --retain 12h --recipient {recipient}")).await;
    expect_archived(&setup).await;
    assert!(setup.expect_finding("", "short-retention").await.contains("12"));
    setup.refused("etcdutl archive verify backup", "--identity").await;

    let restore = format!("etcdutl cluster restore backup --identity <(echo {identity})");
    for (period, warns) in [("720 minutes", false), ("1y", true), ("12h", false)] {
        let edit = format!("sed -i 's/^archive-retain:.*/archive-retain: {period}/' cluster/m1/etcd.yaml");
        let output = setup.admin(&format!("{edit}; {restore} --output new --dry-run")).await;
        assert_eq!(output.contains(&format!("but the {period} of the old folders")), warns, "{output}");
    }
    setup.admin(&format!("{restore} --output new --yes")).await;
    setup.admin("diff <(grep ^archive- cluster/m1/etcd.yaml) <(grep ^archive- new/m1/etcd.yaml)").await;

    setup.admin("etcdctl snapshot save file.db").await;
    let from_file =
        "env -u ETCDUTL_ADMIN etcdutl cluster restore file.db --archive b --output other --yes m1=127.0.0.1";
    setup.refused(from_file, "either --recipient or --unencrypted").await;
    setup
        .admin(&format!("{from_file} --recipient {recipient}; grep -q {recipient} other/m1/etcd.yaml; rm -r other"))
        .await;

    for (flags, text) in [
        ("--archive b --retain 1M", "ambiguous"),
        ("--archive b --retain 1m", "ambiguous"),
        ("--cert-lifetime 6M", "ambiguous"),
        ("--retain 1y", "need --archive"),
        ("--archive b", "Otherwise give --unencrypted"),
        (&format!("--archive b --unencrypted --recipient {recipient}"), "either"),
        ("--archive b --archive c", "several times"),
        ("--archive b --recipient=", "is empty"),
        (&format!("--archive b --recipient {identity}"), "is a secret key"),
        ("--plain-certs --cert-lifetime 1y", "omit"),
    ] {
        setup.refused(&format!("etcdutl cluster init --output other {flags} m1=127.0.0.1"), text).await;
    }
    setup.refused("etcdutl cluster add-client app --prefix /a", "also covers keys such as").await;
    setup.refused("etcdutl cluster add-client app --prefix '/a/*'", "no wildcards").await;
    setup.refused("etcdutl cluster add-client app --prefix /a/ --prefix /b/", "grant-permission").await;
    setup.refused("etcdutl cluster add-client app --prefix /a/ --cert-lifetime 6m", "write 6mo for months").await;
}

#[tokio::test]
async fn doctor_prints_the_command_that_shortens_older_data() {
    let mut setup = start_with("settings-shorter", "--retain=90d").await;
    expect_archived(&setup).await;
    setup.admin("sed -i s/retain=90d/retain=30d/ hosts/m1/etcd.yaml").await;
    setup.restart().await;

    let finding = setup.expect_finding("", "longer-retention").await;
    assert!(finding.contains("they have 90d, and new data has 30d"), "{finding}");
    let command = "etcdctl doctor | grep -o 'etcdutl archive prune.*' | sed 's/$/ --yes/' | (cd /; sh)";
    assert!(setup.admin(command).await.contains("shortened the retention"));
    assert!(!setup.admin("etcdutl archive prune backup").await.contains("90d"));
}

#[tokio::test]
async fn an_ambiguous_retention_still_archives_and_is_a_finding() {
    for period in ["1M", "1m"] {
        let setup = start_with(&format!("settings-ambiguous-{period}"), &format!("--retain {period}")).await;
        expect_archived(&setup).await;

        assert!(setup.expect_finding("", "archiver-fails").await.contains("write 1mo for months"));
        assert!(setup.admin("etcdutl archive prune backup").await.contains("30d"));
        setup.refused(&format!("etcdutl archive prune backup --retain {period} --yes"), "ambiguous").await;
    }
}

#[tokio::test]
async fn an_unknown_argument_is_named() {
    let setup = start_with("settings-unknown", "--retian=30d").await;
    assert!(setup.expect_finding("", "archiver-fails").await.contains("--retian"));
}

#[tokio::test]
async fn a_second_list_keeps_the_encryption_and_leaves_the_retention_to_the_operator() {
    let first = format!("--retain=1s, --recipient, {}, --recipients-file=missing, --retian", KEYS[0].0);
    let setup = start_with("settings-twice", &format!("{first}]\narchive-args: [--interval=50ms")).await;
    expect_archived(&setup).await;

    setup.refused("etcdutl archive verify backup", "--identity").await;
    assert!(setup.expect_finding("", "archiver-fails").await.contains("the last lacks --retain=1s"));
    assert!(setup.admin("etcdutl archive prune backup").await.contains(" 7d "));
}

#[tokio::test]
async fn a_directory_that_the_members_do_not_share_is_a_finding() {
    let mut setup = super::archiver::start("settings-local", 3).await;
    setup.expect_no_finding().await;

    setup.admin("sed -i 's,^archive-location: .*backup,&2,' hosts/m2/etcd.yaml").await;
    setup.restart().await;
    assert!(setup.expect_finding("", "local-archive").await.contains("on m"));
}
