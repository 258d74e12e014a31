//! Missing and damaged objects.

use super::support::*;
use std::path::{Path, PathBuf};
use testkit::{damage, our_program, put};

type Fault = fn(&Path);

/// Each fault, and the word that errors use for it.
const FAULTS: [(Fault, &str); 3] = [
    (|file| std::fs::remove_file(file).expect("the file exists"), "missing"),
    (|file| damage::flip_bit(file, damage::used_bytes(file) / 2), "damaged"),
    (|file| damage::cut(file, damage::used_bytes(file) / 2), "damaged"),
];

#[tokio::test]
async fn an_error_names_the_cause_and_points_that_can_be_restored() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    let before = put_stored(&client, &archiver, "k", "before").await;
    let lost = put_stored(&client, &archiver, "k", "lost").await;
    put_stored(&client, &archiver, "k", "later").await;
    archiver.stop().await;
    let chunk = chunk_of(&archive, lost).await;
    let after = put(&client, "k", "after").await;
    compact(&client, after).await;
    archive.start(&endpoints(&cluster), FAST).await.stop().await;
    let (part, manifest) = (archive.objects("-part-").pop(), archive.objects("-snapshot-").pop());

    for (file, target, nearest) in [
        (chunk, format!("--rev {}", lost + 1), &[before, after][..]),
        (part.expect("a part"), String::new(), &[after - 1]),
        (manifest.expect("a manifest"), String::new(), &[after - 1]),
    ] {
        let content = std::fs::read(&file).expect("the file exists");
        for (inject, cause) in FAULTS {
            inject(&file);
            println!("{} is {cause}", name(&file));
            archive.etcdutl("verify").await.expect(1, &[cause]);
            assert_eq!(archive.follow(&archive.refusal(&target, &[cause]).await).await, nearest);
            std::fs::write(&file, &content).expect("the file can be written");
        }
    }
    archive.verify().await;
}

/// The first object that a restore of this revision needs, and a restore of the one before does not.
async fn chunk_of(archive: &Archive, revision: i64) -> PathBuf {
    let mut chunks = archive.objects("-changes-");
    let mut hidden = Vec::new();
    while number(&archive.ranges().await[0]["lastRevision"]) >= revision {
        let chunk = chunks.pop().expect("a chunk");
        hidden.push((std::fs::read(&chunk).expect("a chunk"), chunk.clone()));
        std::fs::remove_file(chunk).expect("a chunk");
    }
    hidden.iter().for_each(|(content, chunk)| std::fs::write(chunk, content).expect("a chunk"));
    hidden.pop().expect("a chunk").1
}

#[tokio::test]
async fn the_log_on_a_terminal_has_sentences() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    put(&client, "k", "v").await;
    let line = format!("etcdctl --endpoints {} archive run \"$ARCHIVE\"", endpoints(&cluster));
    let mut terminal = testkit::terminal::Terminal::run(&mut archive.command(&line), 200);
    assert!(!terminal.wait_for(&["a snapshot"]).contains("\"msg\""));
}
