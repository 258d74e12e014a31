//! Packs the statically linked `etcd` into the files that users install. `cargo x dist` builds it, installs
//! cargo-deb, and starts it in the project's root.
//!
//! All time stamps are that of the commit, so that equal builds give equal files.

mod archive;
mod chart;
mod debian;
mod image;
mod licenses;
mod manuals;
mod release;
mod tool;

use anyhow::{Context, Result};
use archive::Archive;
use clap::Parser;
use release::{Release, VERSION};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Parser)]
struct Arguments {
    /// Rust's name of the platform
    #[arg(long)]
    target: String,
    /// The directory that has the program etcd
    #[arg(long)]
    build: PathBuf,
    /// The directory to write to
    #[arg(long)]
    output: PathBuf,
}

fn main() -> Result<()> {
    let Arguments { target, build, output } = Arguments::parse();
    let release = Release::new(target, build)?;
    let licenses = licenses::collect(&release)?;
    let architecture = release.architecture;
    let folder = format!("quorate-{VERSION}-linux-{architecture}");
    let image = if architecture == "amd64" { "oci".to_owned() } else { format!("{architecture}-oci") };
    let files = [
        (format!("{folder}.tar.gz"), tarball(&release, &folder, &licenses)?),
        (format!("quorate_{VERSION}_{architecture}.deb"), debian::package(&release, &licenses)?),
        (format!("quorate-{VERSION}-{image}.tar"), image::build(&release, &licenses)?),
        (format!("quorate-{VERSION}.tgz"), chart::package(&release)?),
        (format!("{folder}-licenses.txt"), licenses.into_bytes()),
    ];
    fs::create_dir_all(&output)?;
    for (name, content) in files {
        let path = output.join(name);
        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
        println!("{}", path.display());
    }
    write_checksums(&output)
}

/// One folder with the programs, as in etcd's archive.
fn tarball(release: &Release, folder: &str, licenses: &str) -> Result<Vec<u8>> {
    let mut archive = Archive::new(release.time);
    archive.directory(folder, 0o755)?;
    archive.programs(folder, &release.program()?)?;
    for (name, mode, content) in [
        ("LICENSE", 0o644, licenses::OWN),
        ("THIRD-PARTY-LICENSES", 0o644, licenses),
        ("etcd.default", 0o644, include_str!("../../../../deploy/systemd/etcd.default")),
        ("etcd.service", 0o644, include_str!("../../../../deploy/systemd/etcd.service")),
        ("etcd-archive.default", 0o600, include_str!("../../../../deploy/systemd/etcd-archive.default")),
        ("etcd-archive.service", 0o644, include_str!("../../../../deploy/systemd/etcd-archive.service")),
    ] {
        archive.file(&format!("{folder}/{name}"), mode, content.as_bytes())?;
    }
    archive::gzip(&archive.finish()?)
}

/// Lists the files of this version, including those that another run wrote for another architecture.
fn write_checksums(output: &Path) -> Result<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(output)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    let prefixes = [format!("quorate-{VERSION}-"), format!("quorate_{VERSION}_"), format!("quorate-{VERSION}.tgz")];
    names.retain(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)) && output.join(name).is_file());
    names.sort();
    let mut sums = String::new();
    for name in names {
        sums += &format!("{}  {name}\n", archive::sha256(&fs::read(output.join(&name))?));
    }
    let path = output.join("SHA256SUMS");
    fs::write(&path, sums)?;
    println!("{}", path.display());
    Ok(())
}
