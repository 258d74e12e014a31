//! Failed starts can be told apart without their text.

use super::{Booted, Starter, Surveyor, boot};
use crate::secure::TlsContext;
use crate::{DataPart, StartError, TlsError};
use config::Action;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

async fn open(data: &Path, flags: &[&str]) -> Result<Booted, StartError> {
    let mut arguments = vec![format!("--data-dir={}", data.display()), "--auto-repair=false".to_owned()];
    arguments.extend(flags.iter().map(ToString::to_string));
    let Ok(Action::Run(config, _)) = config::parse(&arguments, &[]) else { panic!("{flags:?} are refused") };
    let dialer = TlsContext::open(&config, None)?.dialer;

    let surveyor = Surveyor { config: &config, dialer: &dialer };
    let mut starter = Starter::new(surveyor, None, Box::new(|_| unreachable!("no test restores a backup")))?;
    let plan = starter.plan().await?;
    boot(&config, starter.flags(), plan, 1)
}

async fn refusal(data: &Path, flags: &[&str]) -> StartError {
    open(data, flags).await.err().expect("the start fails")
}

#[tokio::test]
async fn wrong_flags_are_told_apart() {
    let data = tempfile::tempdir().unwrap();
    let error = refusal(data.path(), &["--initial-cluster=other=http://127.0.0.1:1"]).await;
    assert!(matches!(error, StartError::Config(_)), "{error:?}");
    let error = refusal(data.path(), &["--initial-cluster-state=existing"]).await;
    assert!(matches!(error, StartError::Join(_)), "{error:?}");
    let missing = data.path().join("ca.pem");
    let error = refusal(data.path(), &[&format!("--peer-trusted-ca-file={}", missing.display())]).await;
    let StartError::Tls { source: TlsError::Io { path, source, .. }, .. } = error else { panic!("{error:?}") };
    assert_eq!((path, source.kind()), (missing, ErrorKind::NotFound));
}

#[tokio::test]
async fn a_locked_directory_differs_from_an_unusable_one() {
    let data = tempfile::tempdir().unwrap();
    let _running = open(data.path(), &[]).await.unwrap();
    let error = refusal(data.path(), &[]).await;
    assert!(matches!(&error, StartError::Locked { path, .. } if path == data.path()), "{error:?}");

    let file = tempfile::NamedTempFile::new().unwrap();
    let error = refusal(file.path(), &[]).await;
    let StartError::Directory { source: Some(source), .. } = error else { panic!("{error:?}") };
    assert_eq!(source.kind(), ErrorKind::NotADirectory);
}

#[tokio::test]
async fn damage_names_the_log_and_the_file() {
    for (directory, expected) in [("wal/log", DataPart::WriteAheadLog), ("data/member/store", DataPart::RevisionLog)] {
        let root = tempfile::tempdir().unwrap();
        let (data, flag) = (root.path().join("data"), format!("--wal-dir={}/wal", root.path().display()));
        open(&data, &[&flag]).await.unwrap();
        let segment =
            fs::read_dir(root.path().join(directory)).unwrap().map(|file| file.unwrap().path()).min().unwrap();
        let mut bytes = fs::read(&segment).unwrap();
        bytes[16] ^= 1;
        fs::write(&segment, bytes).unwrap();

        let error = refusal(&data, &[&flag]).await;
        let StartError::Damaged { part, path, .. } = error else { panic!("{error:?}") };
        assert_eq!((part, path), (expected, segment));
    }
}

#[tokio::test]
async fn a_missing_revision_log_is_damage() {
    let data = tempfile::tempdir().unwrap();
    open(data.path(), &[]).await.unwrap();
    fs::remove_dir_all(data.path().join("member/store")).unwrap();
    let error = refusal(data.path(), &[]).await;
    assert!(matches!(error, StartError::Damaged { part: DataPart::RevisionLog, .. }), "{error:?}");
}

#[tokio::test]
async fn incomplete_data_of_etcd_is_not_damage() {
    let data = tempfile::tempdir().unwrap();
    fs::create_dir_all(data.path().join("member/snap")).unwrap();
    fs::write(data.path().join("member/snap/db"), "no database").unwrap();
    let error = refusal(data.path(), &[]).await;
    assert!(matches!(error, StartError::Import(_)), "{error:?}");
}
