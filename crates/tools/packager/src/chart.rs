//! Packs the Helm chart, as `helm package` does.

use crate::archive::{self, Archive};
use crate::release::{Release, VERSION};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;

const CHARTS: &str = "deploy/helm";

/// The compressed chart.
pub fn package(release: &Release) -> Result<Vec<u8>> {
    let description = fs::read_to_string(Path::new(CHARTS).join("quorate/Chart.yaml"))?;
    ensure!(
        description.contains(&format!("\nversion: {VERSION}\nappVersion: {VERSION}\n")),
        "set version and appVersion in {CHARTS}/quorate/Chart.yaml to {VERSION}"
    );
    let mut archive = Archive::new(release.time);
    add(&mut archive, Path::new("quorate"))?;
    archive::gzip(&archive.finish()?)
}

fn add(archive: &mut Archive, path: &Path) -> Result<()> {
    let source = Path::new(CHARTS).join(path);
    if source.is_file() {
        return archive.file(&path.to_string_lossy(), 0o644, &fs::read(source)?);
    }
    let mut names = fs::read_dir(source)?.map(|entry| Ok(entry?.file_name())).collect::<Result<Vec<_>>>()?;
    names.sort();
    names.iter().try_for_each(|name| add(archive, &path.join(name)))
}
