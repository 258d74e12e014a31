//! Encryption to public keys in age's format.

use super::support::*;
use std::path::PathBuf;
use testkit::{our_program, put};

/// Recipients and their identities. They protect nothing.
pub const KEYS: [(&str, &str); 2] = [
    (
        "age1a749c53unahp6rqj8sv483rqqvh3urmqkngwtd26ealnctsdwydqhxk7v8",
        "AGE-SECRET-KEY-1JQVEVK3C6U992FWSP0SW8G0JC0VET23ZHZDGVW6KFYHRZYL0SMESHK3X66",
    ),
    (
        "age1narltg5z4ur9twlh9xucm8mhhhqs266p0edu498aajktzkhatyls48u5sy",
        "AGE-SECRET-KEY-1N3WKZG6345G90D22KXML5WQLLXJ7HA4EA5ZFZVUDCWHXJ447CR4QMN4KKC",
    ),
];

/// Archives one secret in a snapshot, and another as a change at revision 3. Compression leaves both as they are.
async fn archive_secrets(program: PathBuf, flags: &str, archive: &Archive) -> (testkit::Cluster, [Vec<u8>; 2]) {
    let (cluster, client) = single(program).await;
    let secrets = [noise(20_000), noise(20_000)];
    put(&client, "first", &secrets[0]).await;
    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} {flags}")).await;
    archiver.stored(put(&client, "second", &secrets[1]).await).await;
    archiver.stop().await;
    (cluster, secrets)
}

fn contains(bytes: &[u8], secret: &[u8]) -> bool {
    bytes.windows(16).any(|window| window == &secret[10_000..10_016])
}

#[tokio::test]
async fn only_the_key_of_a_recipient_reads_an_encrypted_archive() {
    let archive = Archive::new();
    let (cluster, secrets) = archive_secrets(our_program(), &format!("--recipient {}", KEYS[0].0), &archive).await;
    for file in archive.objects("") {
        let bytes = std::fs::read(&file).expect("an object");
        // The next archiver must read the retention without a key.
        let is_encrypted = bytes.starts_with(b"age-encryption.org/v1\n") && name(&file).ends_with(".zst.age");
        assert_eq!(is_encrypted, !name(&file).starts_with("record-"), "{file:?}");
        assert!(!secrets.iter().any(|secret| contains(&bytes, secret)), "{file:?}");
    }
    for (file, (_, identity)) in ["right", "wrong"].into_iter().zip(KEYS) {
        std::fs::write(archive.directory.join(file), format!("# A comment.\n{identity}\n")).expect("a file");
    }
    assert_eq!(archive.ranges().await[0]["encrypted"], true);
    archive.refusal("", &["encrypted", "--identity"]).await;
    let error = archive.refusal("--identity wrong", &["key"]).await;
    assert!(!error.contains("damaged") && !error.contains(KEYS[1].1), "{error}");
    assert_eq!(archive.etcdutl("verify -w json").await.expect(1, &["--identity"]).stdout, "");
    archive.etcdutl("verify --identity wrong --identity right").await.expect(0, &[]);
    archive.expect("--identity right", &cluster.client(), 3).await;
    archive.shell("etcdctl history second --archive \"$ARCHIVE\" --identity right").await.expect(0, &["20 kB"]);

    let line = format!("etcdctl --endpoints {} archive run \"$ARCHIVE\"", endpoints(&cluster));
    archive.shell(&line).await.expect(128, &["--recipient", "--unencrypted"]);
    let archiver = archive.start(&endpoints(&cluster), "--unencrypted").await;
    assert_eq!(archiver.logged("archiving").await["encrypted"], false);

    // A secret key in place of a recipient is not printed.
    let line = format!("etcdctl --endpoints {} archive run other --recipients-file right", endpoints(&cluster));
    let ran = archive.shell(&line).await;
    assert!(ran.code != 0 && !ran.stderr.contains(KEYS[0].1), "{ran:?}");
}

#[tokio::test]
async fn each_file_of_recipients_counts_and_a_missing_earlier_one_is_named() {
    let archive = Archive::new();
    for (number, (recipient, identity)) in KEYS.into_iter().enumerate() {
        std::fs::write(archive.directory.join(format!("public-{number}")), recipient).expect("a file");
        std::fs::write(archive.directory.join(format!("secret-{number}")), identity).expect("a file");
    }

    let flags = "--recipients-file public-0 --recipients-file public-1";
    let (cluster, _) = archive_secrets(our_program(), flags, &archive).await;
    for identity in ["secret-0", "secret-1"] {
        archive.expect(&format!("--identity {identity}"), &cluster.client(), 3).await;
    }

    let mut archiver = archive.start(&endpoints(&cluster), "--recipients-file gone --recipients-file public-1").await;
    assert!(archiver.stop().await.log.contains("only the last --recipients-file is used"));
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn age_and_zstd_read_the_objects() {
        let archive = Archive::new();
        assert_eq!(archive.shell("age-keygen -o key").await.code, 0, "age is needed: apt-get install age");
        archive.shell("age-keygen -y -o recipients key").await.expect(0, &[]);
        let flags = format!("--recipients-file recipients --recipient {}", KEYS[0].0);
        // The chunks of etcd have a further stanza.
        let (cluster, secrets) = archive_secrets(testkit::etcd_3_7("etcd"), &flags, &archive).await;
        for (kind, secret) in [("-part-", &secrets[0][..]), ("-changes-", &secrets[1])] {
            let mut plain = Vec::new();
            for file in archive.objects(kind) {
                archive.shell(&format!("age -d -i key -o plain.zst {}", file.display())).await.expect(0, &[]);
                archive.shell("zstd -d --force --rm plain.zst").await.expect(0, &[]);
                plain.extend(std::fs::read(archive.directory.join("plain")).expect("a file"));
            }
            assert!(contains(&plain, secret), "{kind}");
        }
        std::fs::write(archive.directory.join("second"), KEYS[0].1).expect("a file");
        for identity in ["key", "second"] {
            archive.expect(&format!("--identity {identity}"), &cluster.client(), 3).await;
        }
    }
}
