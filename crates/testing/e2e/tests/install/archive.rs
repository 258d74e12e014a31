//! The archive, and the static programs that all three files contain.

use crate::network::Host;
use crate::release::{self, VERSION};
use crate::tools::{Daemon, command};
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use tempfile::TempDir;
use testkit::command::{run, succeed};
use testkit::{Cluster, ELECTIONS, http1, poll, project_root, put_request};

const PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

struct Unpacked(TempDir);

impl Unpacked {
    fn new() -> Unpacked {
        let directory = TempDir::new().unwrap();
        succeed(command("tar").arg("-xzf").arg(release::archive()).current_dir(&directory), b"");
        Unpacked(directory)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(release::folder()).join(name)
    }

    fn output(&self, program: &str, line: &str) -> String {
        succeed(command(self.path(program)).args(line.split(' ')), b"")
    }
}

#[test]
fn the_checksums_cover_all_files() {
    let checked = succeed(command("sha256sum").args(["-c", "SHA256SUMS"]).current_dir(release::directory()), b"");
    for suffix in ["linux-amd64.tar.gz", "_amd64.deb", "-oci.tar", ".tgz", "linux-amd64-licenses.txt"] {
        assert!(checked.contains(&format!("{suffix}: OK")), "{checked}");
    }
    for folder in [&release::folder(), release::ETCD_FOLDER] {
        assert!(checked.contains(&format!("{folder}.tar.gz: OK")), "{checked}");
    }
}

/// kubespray and Autobase copy the programs from this folder. kubespray also looks for its version in their output.
#[test]
fn the_same_files_are_packed_under_etcds_name() {
    let (ours, directory) = (Unpacked::new(), TempDir::new().unwrap());
    succeed(command("tar").arg("-xzf").arg(release::etcd_archive()).current_dir(&directory), b"");
    let folder = directory.path().join(release::ETCD_FOLDER);

    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    succeed(command("diff").arg("-r").arg(&folder).arg(ours.path("")), b"");

    let banner = succeed(command(folder.join("etcd")).arg("--version"), b"");
    let version = banner.lines().next().unwrap().strip_prefix("etcd Version: ").unwrap();
    assert_eq!(release::ETCD_FOLDER, format!("etcd-v{version}-linux-amd64"));
}

#[test]
fn the_programs_are_one_static_file() {
    let archive = Unpacked::new();
    assert_eq!(fs::read_dir(archive.0.path()).unwrap().count(), 1);
    for program in PROGRAMS {
        let headers = succeed(command("readelf").args(["-ldS", "--wide"]).arg(archive.path(program)), b"");
        for absent in ["INTERP", "NEEDED", ".debug_info", ".debug_line"] {
            assert!(!headers.contains(absent), "{program} has {absent}");
        }
    }
    let [etcd, etcdctl, etcdutl] = PROGRAMS.map(|program| fs::metadata(archive.path(program)).unwrap());
    assert_eq!([etcdctl.ino(), etcdutl.ino()], [etcd.ino(); 2]);
    let licenses = fs::read_to_string(archive.path("THIRD-PARTY-LICENSES")).unwrap();
    for part in
        ["\nimbl ", "Mozilla Public License", "\naws-lc-sys ", "Amazon.com", "GNU LESSER GENERAL PUBLIC LICENSE"]
    {
        assert!(licenses.contains(part), "{part}");
    }
}

#[test]
fn the_units_and_their_settings_are_included() {
    let archive = Unpacked::new();
    for name in ["etcd.service", "etcd.default", "etcd-archive.service", "etcd-archive.default"] {
        let source = release::deployment("systemd").join(name);
        assert_eq!(fs::read_to_string(archive.path(name)).unwrap(), fs::read_to_string(source).unwrap());
    }
    assert_eq!(fs::metadata(archive.path("etcd-archive.default")).unwrap().mode() & 0o777, 0o600);
}

#[test]
fn etcdctl_can_be_extracted_alone_and_renamed() {
    let directory = TempDir::new().unwrap();
    let mut tar = command("tar");
    tar.arg("-xzf").arg(release::archive()).arg("--strip-components=1").arg(release::folder() + "/etcdctl");
    succeed(tar.current_dir(&directory), b"");
    let renamed = directory.path().join("etcdctl-quorate");
    fs::rename(directory.path().join("etcdctl"), &renamed).unwrap();
    assert_eq!(succeed(command(renamed).arg("version"), b""), "etcdctl version: 3.7.5\nAPI version: 3.7\n");
}

#[test]
fn the_version_names_the_commit() {
    let commit = succeed(command("git").args(["rev-parse", "--short", "HEAD"]).current_dir(project_root()), b"");
    assert_eq!(
        Unpacked::new().output("etcd", "--version").replace("-dirty", ""),
        format!(
            "etcd Version: 3.7.5\nGit SHA: {commit}Go Version: none (Rust)\nGo OS/Arch: linux/amd64\n\
             Quorate Version: {VERSION}\n"
        )
    );
}

#[tokio::test]
async fn three_members_keep_a_key_over_the_loss_of_one() {
    let archive = Unpacked::new();
    let mut cluster = Cluster::plan_of("archive", vec![archive.path("etcd"); 3], &ELECTIONS);
    for member in &mut cluster.members {
        member.working_directory = Some(archive.0.path().to_owned());
    }
    cluster.start_first(3).await;
    let leader = cluster.leader().await;
    let [first, other] = [leader, (leader + 1) % 3].map(|number| cluster.members[number].endpoint());
    assert_eq!(archive.output("etcdctl", &format!("--endpoints {first} put name joe")), "OK\n");

    cluster.members[leader].crash();
    cluster.leader().await;
    assert_eq!(archive.output("etcdctl", &format!("--endpoints {other} get name")), "name\njoe\n");
    let backup = archive.path("backup.db").display().to_string();
    archive.output("etcdctl", &format!("--endpoints {other} snapshot save {backup}"));
    assert!(archive.output("etcdutl", &format!("snapshot status {backup} -w json")).contains("\"totalKey\":1,"));
}

#[tokio::test]
async fn a_cpu_profile_has_the_names_of_functions() {
    let archive = Unpacked::new();
    let mut cluster = Cluster::plan_of("archive-profile", vec![archive.path("etcd")], &["--enable-pprof"]);
    cluster.start_first(1).await;
    let (client, port) = (cluster.client(), cluster.members[0].client_port);
    let load = async {
        loop {
            client.put(put_request("key", "")).await.unwrap();
        }
    };
    let profile = tokio::select! {
        answer = http1::get(port, "/debug/pprof/profile?seconds=2") => answer.body,
        () = load => unreachable!("the load has no end"),
    };
    let mut content = Vec::new();
    flate2::read::GzDecoder::new(&profile[..]).read_to_end(&mut content).unwrap();
    assert!(String::from_utf8_lossy(&content).contains("tokio::"));
}

/// A static glibc would try to load the library of each source that this file names.
#[test]
fn names_resolve_whatever_nsswitch_conf_says() {
    let (archive, host) = (Unpacked::new(), Host::isolated());
    fs::create_dir(archive.path("etc")).unwrap();
    fs::write(archive.path("etc/nsswitch.conf"), "hosts: resolve [UNAVAIL=return] myhostname\n").unwrap();
    fs::write(archive.path("etc/hosts"), "127.0.0.1 member.test\n").unwrap();
    let in_root = |line: &str| {
        let mut chroot = host.command("chroot");
        chroot.arg(archive.path("")).args(line.split(' '));
        chroot
    };
    let _server = Daemon::start(&mut in_root("/etcd"), &archive.path("log"));
    for name in ["member.test", "localhost"] {
        let put = || run(&mut in_root(&format!("/etcdctl --endpoints {name}:2379 put name joe")), b"");
        poll(put, |output| output.stdout == b"OK\n");
    }
}
