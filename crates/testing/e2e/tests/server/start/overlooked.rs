//! A member without data never begins in silence beside data that may be its own.

use rustix::process::geteuid;
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use testkit::{Cluster, get_request, put_request};

const BITNAMI: &str = "bitnami/etcd/data";
const BESIDE: &str = "starting without data, beside other data";

/// A member with the working directory of the image and no `--data-dir`. Its root is a directory of the test.
struct Container(Cluster);

impl Container {
    fn new(title: &str) -> Container {
        let mut container = Container(Cluster::plan(title, 1, &[]));
        let working_directory = container.path("var/lib/etcd");
        fs::create_dir_all(&working_directory).unwrap();

        let member = &mut container.0.members[0];
        member.working_directory = Some(working_directory);
        let flag = member.arguments.iter().position(|flag| flag == "--data-dir").unwrap();
        member.arguments.drain(flag..flag + 2);

        container.set("QUORATE_IMAGE_ROOT", &container.0.directory.display().to_string());
        container
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.directory.join(path)
    }

    fn set(&mut self, variable: &str, value: &str) {
        self.0.members[0].environment.push((variable.to_owned(), value.to_owned()));
    }

    fn set_data_dir(&mut self, path: &str) {
        self.set("ETCD_DATA_DIR", &self.path(path).display().to_string());
    }

    /// Creates the folders of a data directory of etcd.
    fn add_data(&self, path: &str) {
        for part in ["member/snap", "member/wal"] {
            fs::create_dir_all(self.path(path).join(part)).unwrap();
        }
    }

    /// The advice to use this data directory.
    fn setting(&self, path: &str) -> String {
        format!("set ETCD_DATA_DIR or --data-dir to {}", self.path(path).display())
    }

    /// The reason for which its start fails.
    fn refusal(&mut self) -> String {
        self.0.start_all();
        let stopped = self.0.members[0].wait();
        assert_eq!(stopped.status.code(), Some(1), "{}", stopped.log);
        stopped.tail(1)
    }

    /// The log of a run in which it serves.
    async fn run(&mut self) -> String {
        self.0.start_first(1).await;
        self.0.members[0].terminate().await.last_run
    }
}

#[tokio::test]
async fn bitnamis_volume_is_refused_until_its_data_directory_is_set() {
    let mut container = Container::new("overlooked-volume");
    container.set_data_dir(BITNAMI);
    container.0.start_first(1).await;
    container.0.client().put(put_request("route", "")).await.unwrap();
    container.0.members[0].terminate().await;
    container.0.members[0].environment.pop();

    let refusal = container.refusal();
    assert!(refusal.contains(&container.setting(BITNAMI)), "{refusal}");
    assert_eq!(fs::read_dir(container.path("var/lib/etcd")).unwrap().count(), 0);

    container.set_data_dir(BITNAMI);
    container.0.start_first(1).await;
    let found = container.0.client().range(get_request("route")).await.unwrap();
    assert_eq!(found.count, 1);
}

#[test]
fn the_volume_is_refused_as_the_data_directory_wherever_it_is_mounted() {
    for volume in ["bitnami/etcd", "var/lib/etcd"] {
        let (mut container, data) = (Container::new("overlooked-above"), format!("{volume}/data"));
        container.add_data(&data);
        container.set_data_dir(volume);

        let refusal = container.refusal();
        assert!(refusal.contains(&container.setting(&data)), "{refusal}");
        assert_eq!(fs::read_dir(container.path(volume)).unwrap().count(), 1);
    }
}

#[test]
fn a_configuration_file_does_not_hide_a_data_directory_that_has_data() {
    let mut container = Container::new("overlooked-file");
    container.add_data("old");
    container.set_data_dir("old");
    let file = container.path("etcd.yaml");
    fs::write(&file, "name: first\n").unwrap();
    container.0.members[0].arguments = vec!["--config-file".to_owned(), file.display().to_string()];

    let refusal = container.refusal();
    assert!(refusal.contains("set data-dir in that file"), "{refusal}");
    assert_eq!(fs::read_dir(container.path("var/lib/etcd")).unwrap().count(), 0);
}

#[test]
fn an_unreadable_volume_is_refused_with_its_owner() {
    let mut container = Container::new("overlooked-owner");
    container.add_data(BITNAMI);
    fs::set_permissions(container.path(BITNAMI), Permissions::from_mode(0o000)).unwrap();

    // The children of this thread cannot override file permissions.
    let without_root = || {
        for capability in [CapabilitySet::DAC_OVERRIDE, CapabilitySet::DAC_READ_SEARCH] {
            assert!(remove_capability_from_bounding_set(capability).is_ok() || !geteuid().is_root());
        }
        container.refusal()
    };
    let refusal = std::thread::scope(|scope| scope.spawn(without_root).join().unwrap());
    fs::set_permissions(container.path(BITNAMI), Permissions::from_mode(0o700)).unwrap();

    let advice = format!("run as user {}, and {}", geteuid().as_raw(), container.setting(BITNAMI));
    assert!(refusal.contains(&advice), "{refusal}");
}

#[tokio::test]
async fn data_that_may_belong_to_another_member_causes_a_warning_at_the_first_start() {
    let cases = [
        (Some("etcd_data"), BITNAMI),
        (Some("var/lib/etcd"), "var/lib/etcd/default"),
        (Some(BITNAMI), "bitnami/etcd"),
        (None, "var/lib/etcd"),
        (None, "var/lib/etcd/data"),
        (None, "m1.etcd"),
    ];

    for (data_dir, other) in cases {
        let mut container = Container::new("overlooked-other");
        container.add_data(other);
        if let Some(data_dir) = data_dir {
            container.set_data_dir(data_dir);
        }

        let log = container.run().await;
        let warnings: Vec<&str> = log.lines().filter(|line| line.contains(BESIDE)).collect();
        assert_eq!(warnings.len(), 1, "{log}");
        assert!(warnings[0].contains(&format!("{}\"", container.setting(other))), "{log}");
        assert!(!container.run().await.contains(BESIDE));
    }
}

#[tokio::test]
async fn members_share_a_parent_directory_without_a_warning() {
    let mut container = Container::new("overlooked-siblings");
    container.add_data("var/lib/etcd/m2.etcd");
    assert!(!container.run().await.contains(BESIDE));

    container.add_data("var/lib/etcd/data");
    container.set_data_dir("var/lib/etcd/events");
    assert!(!container.run().await.contains(BESIDE));
}

#[tokio::test]
async fn a_member_with_data_starts_beside_bitnamis_volume() {
    let mut container = Container::new("overlooked-restart");
    container.run().await;

    container.add_data(BITNAMI);
    container.set("ETCD_START_FROM_SNAPSHOT", "yes");
    assert!(!container.run().await.contains(BESIDE));
}

#[tokio::test]
async fn an_empty_volume_that_would_stay_unused_causes_a_warning() {
    let mut container = Container::new("overlooked-unused");
    fs::create_dir_all(container.path("bitnami/etcd")).unwrap();
    assert!(container.run().await.contains(&container.setting(BITNAMI)));

    container.set_data_dir(BITNAMI);
    assert!(!container.run().await.contains(&container.setting(BITNAMI)));
}

#[test]
fn a_snapshot_that_would_not_be_restored_is_refused() {
    let mut container = Container::new("overlooked-snapshot");
    container.set("ETCD_START_FROM_SNAPSHOT", "yes");

    let refusal = container.refusal();
    assert!(refusal.contains("ETCD_START_FROM_SNAPSHOT") && refusal.contains("etcdutl snapshot restore"), "{refusal}");
}

#[tokio::test]
async fn a_root_password_causes_a_warning_that_does_not_show_it() {
    let mut container = Container::new("overlooked-password");
    container.set("ALLOW_NONE_AUTHENTICATION", "yes");
    container.set("ETCD_ROOT_PASSWORD", "");
    assert!(!container.run().await.contains("the root password is ignored"));

    for variable in ["ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"] {
        container.set(variable, "hunter2");
        let log = container.run().await;
        let is_warning = |line: &str| line.contains("the root password is ignored") && line.contains(variable);
        assert!(log.lines().any(is_warning), "{log}");
        assert!(!log.contains("hunter2"), "{log}");
    }
}
