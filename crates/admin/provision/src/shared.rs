//! Passes the settings of `admin/common.yaml` and `admin/members`, and the variables of `admin/archive.env`, on to the
//! folders of members. It never writes those.
//!
//! A member's folder is complete by itself, so it has copies. It also has the common settings as it last got them,
//! which tells a value of its own from one that is out of date.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::admin::Admin;
use crate::choices::Choices;
use crate::error::{Error, Result, Warn, Warning};
use crate::files::{self, PUBLIC, SECRET};
use crate::settings::Settings;
use crate::variables::variables;
use crate::{overrides, texts};

/// The file of the admin folder with the variables of all members.
pub const VARIABLES_FILE: &str = "archive.env";
/// The file of a member's folder with the common settings that it has got.
pub(crate) const BASE_FILE: &str = ".common.yaml";
/// These lines enclose the copy of [`VARIABLES_FILE`] in `etcd.default`.
const MARKERS: [&str; 2] = ["# From admin/archive.env. Change them there.\n", "# End of admin/archive.env.\n"];

/// What all members have in common.
pub struct Shared {
    settings: Settings,
    variables: String,
    /// The directory of the [`overrides`].
    members: PathBuf,
}

impl Shared {
    /// Reads it from the admin folder.
    pub fn read(admin: &Admin) -> Result<Shared> {
        let file = admin.path.join(VARIABLES_FILE);
        let text = if file.exists() { files::read(&file)? } else { String::new() };

        // Shells need the word `export`, and systemd would skip the line for it.
        let lines = text.lines().map(|line| match line.trim_start().split_once([' ', '\t']) {
            Some(("export", rest)) => rest.trim_start(),
            _ => line,
        });
        let text: String = lines.flat_map(|line| [line, "\n"]).collect();

        // The lines of each member follow these.
        if !variables(&format!("{text}NEXT_LINE=\n")).contains_key("NEXT_LINE") {
            let reason = "a quote is not closed, or the last line ends with a backslash; correct that".to_owned();
            return Err(Error::Yaml { path: file, reason });
        }
        Ok(Shared { settings: admin.common()?, variables: text, members: admin.path.join(overrides::DIRECTORY) })
    }

    /// The common variables.
    pub fn variables(&self) -> BTreeMap<String, String> {
        variables(&self.variables)
    }

    /// The settings of the member in `folder`, with the changes of the common ones since it last got them.
    pub fn settings_of(&self, folder: &Path, mut own: Settings, warn: Warn<'_>) -> Result<Settings> {
        let base = self.base(folder)?;
        own = overrides::remove(own)?;
        for name in self.settings.differences(&base) {
            if own.value(&name) == self.settings.value(&name) {
                continue;
            }
            if own.value(&name) == base.value(&name) {
                own = own.copy(&name, &self.settings)?;
            } else {
                warn(Warning::OwnValue(folder.to_owned(), name));
            }
        }
        overrides::add(own, &overrides::read(&self.members, folder)?)
    }

    /// The common settings that a folder has got. Older folders have no record of them, and began with the defaults.
    fn base(&self, folder: &Path) -> Result<Settings> {
        let file = folder.join(BASE_FILE);
        if file.exists() {
            return Settings::read(&file);
        }

        // A default that the common settings lack may be newer than the folders.
        let defaults = Settings::parse(&file, texts::common("", &Choices::default()))?;
        let mut absent = defaults.differences(&self.settings).into_iter().filter(|name| !self.settings.has(name));
        absent.try_fold(defaults, |base, name| base.set(&name, None))
    }

    /// The text of an `etcd.default` with the common variables. They come first, so the member's own ones count.
    pub fn variables_of(&self, text: &str) -> String {
        let [begin, end] = MARKERS;
        let copy = text.split_once(begin).and_then(|(before, rest)| Some((before, rest.split_once(end)?.1)));
        let own = copy.map_or_else(|| text.to_owned(), |(before, after)| [before, after].concat());
        if self.variables.is_empty() { own } else { [begin, &self.variables, end, &own].concat() }
    }

    /// The text of an `etcd.default` in which every line that differs from the common variables is the member's own.
    pub fn own_variables(&self, text: &str) -> String {
        let is_common = |line: &str| self.variables.lines().chain(MARKERS.map(str::trim_end)).any(|it| it == line);
        text.lines().filter(|line| line.is_empty() || !is_common(line)).flat_map(|line| [line, "\n"]).collect()
    }

    /// Records that the `etcd.yaml` in `folder` has the common settings of now.
    pub fn record(&self, folder: &Path) -> Result<()> {
        write_changed(folder.join(BASE_FILE), self.settings.text(), PUBLIC)
    }

    /// Completes a folder whose `etcd.yaml` was just written from the common settings.
    pub(crate) fn begin(&self, folder: &Path) -> Result<()> {
        self.record(folder)?;
        self.update(folder, &drop).map(drop)
    }

    /// Brings the files of a member up to date, and returns its settings.
    pub(crate) fn update(&self, folder: &Path, warn: Warn<'_>) -> Result<Settings> {
        let file = folder.join("etcd.yaml");
        let settings = self.settings_of(folder, Settings::read(&file)?, warn)?;
        write_changed(file, settings.text(), PUBLIC)?;
        self.update_variables(folder)?;
        self.record(folder).map(|()| settings)
    }

    pub(crate) fn update_variables(&self, folder: &Path) -> Result<()> {
        let file = folder.join("etcd.default");
        // A member that runs without systemd needs none.
        if !file.exists() {
            return Ok(());
        }
        let text = self.variables_of(&files::read(&file)?);
        write_changed(file, &text, SECRET)
    }
}

fn write_changed(file: PathBuf, text: &str, mode: u32) -> Result<()> {
    if files::read(&file).is_ok_and(|old| old == text) { Ok(()) } else { files::write(&file, text, mode) }
}

/// The variables of the store at `location` among those of a process, as the text of [`VARIABLES_FILE`].
pub fn store_variables(location: Option<&str>, all: impl Iterator<Item = (String, String)>) -> Result<String> {
    let Some((service, _)) = location.and_then(archive::Service::of) else {
        return Err(Error::Argument("--copy-credentials needs an archive in a bucket".to_owned()));
    };
    let prefix = service.variable_prefix();

    let escape =
        |text: String| ["\\", "\"", "$", "`"].iter().fold(text, |text, it| text.replace(it, &format!("\\{it}")));
    let found = all.filter(|(name, value)| name.starts_with(prefix) && !value.trim().is_empty());
    let mut lines: Vec<String> = found.map(|(name, value)| format!("{name}=\"{}\"\n", escape(value))).collect();
    if lines.is_empty() {
        return Err(Error::Argument(format!("--copy-credentials finds no variable {prefix}*; export them first")));
    }
    lines.sort();
    Ok(lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    fn settings(text: &str) -> Settings {
        Settings::parse(Path::new("etcd.yaml"), text.to_owned()).unwrap()
    }

    fn shared(common: &str, variables: &str) -> Shared {
        Shared { settings: settings(common), variables: variables.to_owned(), members: "/absent".into() }
    }

    /// The member's settings and the number of warnings, in a folder that has got `base`.
    fn merged(base: Option<&str>, common: &str, own: &str) -> (String, usize) {
        let folder = tempfile::tempdir().unwrap();
        if let Some(base) = base {
            shared(base, "").record(folder.path()).unwrap();
        }

        let warnings = RefCell::new(Vec::new());
        let new =
            shared(common, "").settings_of(folder.path(), settings(own), &|it| warnings.borrow_mut().push(it)).unwrap();
        (new.text().to_owned(), warnings.into_inner().len())
    }

    #[test]
    fn a_member_follows_the_common_settings_unless_it_has_its_own_value() {
        let base = Some("a: 1\nb: 1\n");
        for (common, own, expected, warnings) in [
            ("a: 2\nb: 1\n", "name: m\na: 1 # why\nb: 1\n", "name: m\na: 2 # why\nb: 1\n", 0),
            ("a: 1\nb: 1\na: 2\n", "a: 1\nb: 1\n", "a: 2\nb: 1\n", 0),
            ("a: 1\n", "a: 1\nb: 1\n", "a: 1\n", 0),
            ("a: 1\nb: 1\nc:\n  d: [x, true]\n", "a: 1\nb: 1", "a: 1\nb: 1\nc:\n  d: [x, true]\n", 0),
            ("a: 1\nb: 1\n", "a: 5\n", "a: 5\n", 0),
            ("a: 2\nb: 2\n", "a: 5\nb: 2\n", "a: 5\nb: 2\n", 1),
        ] {
            assert_eq!(merged(base, common, own), (expected.to_owned(), warnings), "{common}");
        }
    }

    #[test]
    fn a_folder_without_a_record_counts_as_having_got_the_defaults() {
        let [short, long] = ["1h", "2h"].map(|period| format!("auto-compaction-retention: {period}\n"));
        assert_eq!(merged(None, &long, &short), (long.clone(), 0));
        assert_eq!(merged(None, &short, &long), (long, 0));

        let strict = format!("{short}strict-first-start: true\n");
        assert_eq!(merged(None, &short, &strict), (strict, 0));
    }

    #[test]
    fn the_copy_of_the_variables_is_replaced_and_a_change_of_it_can_be_kept() {
        let with = |variables: &str| shared("", variables);
        let first = with("A=1\nB=1\n").variables_of("OWN=1\n");

        assert_eq!(with("A=2\n").variables_of(&first), with("A=2\n").variables_of("OWN=1\n"));
        assert_eq!(with("").variables_of(&first), "OWN=1\n");
        assert_eq!(with("A=1\nB=1\n").own_variables(&first.replace("B=1", "B=2")), "B=2\nOWN=1\n");
    }

    #[test]
    fn only_the_variables_of_the_store_are_copied() {
        let all =
            || [("AWS_B", "a\"$(b)"), ("HOME", "/"), ("AWS_A", "1")].map(|(a, b)| (a.into(), b.into())).into_iter();

        assert_eq!(store_variables(Some("s3://b"), all()).unwrap(), "AWS_A=\"1\"\nAWS_B=\"a\\\"\\$(b)\"\n");
        assert!(store_variables(Some("gs://b"), all()).is_err());
        assert!(store_variables(Some("/mnt"), all()).is_err());
    }
}
