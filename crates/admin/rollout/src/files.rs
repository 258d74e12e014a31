//! The files of a member, and what a change of each one needs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Component, Path, PathBuf};

use aws_lc_rs::digest::{Context, SHA256};
use provision::{Settings, variables};

use crate::error::{Error, Result, failed};

/// Texts by their paths in a member's folder. The ledger is not among them, because it is merged.
pub type Files = BTreeMap<String, String>;

pub const SETTINGS: &str = "etcd.yaml";
/// On a host, this is `/etc/default/etcd`.
pub const VARIABLES: &str = "etcd.default";
/// On a host, this is the unit. A folder has one only if it differs from Quorate's.
pub const UNIT: &str = "etcd.service";
/// That of the package.
pub const UNIT_TEXT: &str = include_str!("../../../../deploy/systemd/etcd.service");
/// Where an adopted host gets the program, so that its etcd stays for the way back.
pub const ADOPTED_PROGRAM: &str = "/usr/local/lib/quorate/etcd";
pub const PEER_AUTHORITIES: &str = "authority/peer-ca.pem";
pub const CLIENT_AUTHORITIES: &str = "authority/client-ca.pem";
pub const LEDGER: &str = "authority/ledger";
/// The settings that only a member without data reads.
pub const LISTS: [&str; 2] = ["initial-cluster", "initial-cluster-state"];
const DEPTH_MAX: usize = 8;

/// Whether a running member reads this file again by itself.
pub fn is_authority(name: &str) -> bool {
    name.starts_with("authority/")
}

/// `None` if there are none, or they are no valid YAML.
pub fn settings(files: &Files) -> Option<Settings> {
    parse(files.get(SETTINGS)?)
}

pub fn parse(text: &str) -> Option<Settings> {
    Settings::parse(Path::new(SETTINGS), text.to_owned()).ok()
}

/// The names of the settings or variables in which two versions of a file differ for a running member. For another
/// file, that is its own name.
pub fn effects(name: &str, old: &str, new: &str) -> Vec<String> {
    match (name, parse(old).zip(parse(new))) {
        _ if old == new || is_authority(name) => Vec::new(),
        (SETTINGS, Some((old, new))) => {
            old.differences(&new).into_iter().filter(|name| !LISTS.contains(&name.as_str())).collect()
        }
        (VARIABLES, _) => {
            let [old, new] = [old, new].map(variables);
            let changed = new.keys().filter(|name| old.get(*name) != new.get(*name));
            changed.chain(old.keys().filter(|name| !new.contains_key(*name))).cloned().collect()
        }
        _ => vec![name.to_owned()],
    }
}

/// The user with whom the member runs.
pub fn user(files: &Files) -> &str {
    let unit = files.get(UNIT).map_or(UNIT_TEXT, String::as_str);
    let user = unit.lines().filter_map(|line| line.trim().strip_prefix("User=")).next_back();
    user.map(str::trim).filter(|user| !user.is_empty()).unwrap_or("etcd")
}

/// The folder that the text of an `etcd.default` names.
pub fn location(text: &str) -> Option<PathBuf> {
    let file = PathBuf::from(variables(text).remove("ETCD_CONFIG_FILE")?);
    (file.is_absolute() && file.ends_with(SETTINGS)).then(|| file.parent().map(Path::to_owned))?
}

/// The files in the operator's folder of a member that belong on its host.
pub fn read_folder(folder: &Path) -> Result<Files> {
    let is_own = |name: &str| {
        let is_written_by_member = ["data", "data.installed", "tls", LEDGER].contains(&name)
            || name.split('.').skip(1).any(|end| end == "log");
        !is_written_by_member && !name.starts_with('.') && !name.ends_with('~')
    };

    let mut files = Files::new();
    for (name, is_directory) in walk(folder, &|name| is_own(&name.to_string_lossy()))? {
        let path = folder.join(&name);
        if path.is_symlink() {
            let text = format!("{} is a link, which could lead to any secret; put a copy in its place", path.display());
            return Err(Error::Failed(text));
        }
        if !is_directory {
            let text = provision::read_text(&path).map_err(failed("read the text in", &path))?;
            files.insert(name.to_string_lossy().into_owned(), text);
        }
    }
    Ok(files)
}

/// The wanted paths below `root`, relative to it, and whether each is a directory. Parents come first.
pub fn walk(root: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> Result<Vec<(PathBuf, bool)>> {
    let mut found = Vec::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(parent) = pending.pop() {
        let directory = root.join(&parent);
        for entry in fs::read_dir(&directory).map_err(failed("read", &directory))? {
            let name = parent.join(entry.map_err(failed("read", &directory))?.file_name());
            if is_wanted(&name) {
                let is_directory = root.join(&name).is_dir();
                pending.extend((is_directory && name.iter().count() < DEPTH_MAX).then(|| name.clone()));
                found.push((name, is_directory));
            }
        }
    }
    found.sort();
    Ok(found)
}

/// Joins a path that the other side has sent, unless it leads out of `root`.
pub fn below(root: &Path, path: &Path) -> Result<PathBuf> {
    if path.components().all(|part| matches!(part, Component::Normal(_))) {
        return Ok(root.join(path));
    }
    Err(Error::Failed(format!("{} is not below {}", path.display(), root.display())))
}

/// The SHA-256 of a file, as `sha256sum` prints it.
pub fn digest(path: &Path) -> Result<String> {
    let mut file = File::open(path).map_err(failed("open", path))?;
    let mut context = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer).map_err(failed("read", path))? {
            0 => return Ok(context.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()),
            bytes => context.update(&buffer[..bytes]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_running_member_has_read_is_an_effect() {
        assert_eq!(effects(SETTINGS, "a: 1\ninitial-cluster: x", "# Why.\na: \"1\"\ninitial-cluster: y"), [""; 0]);
        assert_eq!(effects(SETTINGS, "a: 1\nb: 1", "b: 2"), ["a", "b"]);
        assert_eq!(effects(SETTINGS, "a: [", "a: 1"), [SETTINGS]);
        assert_eq!(effects(VARIABLES, "A=1\nB=1\n", "#\nB=\"1\"\nC=1\n"), ["C", "A"]);
        assert_eq!(effects(PEER_AUTHORITIES, "a", "b"), [""; 0]);
    }

    #[test]
    fn a_path_from_the_other_side_stays_below_its_root() {
        let joined = |path: &str| below(Path::new("/root"), Path::new(path)).ok();
        assert_eq!(joined("a b/$(c)"), Some(PathBuf::from("/root/a b/$(c)")));
        assert_eq!([joined("../a"), joined("/a"), joined("a/../..")], [None, None, None]);
    }
}
