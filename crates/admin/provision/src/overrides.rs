//! `admin/members/NAME.yaml`: the settings that override all others for one member.
//!
//! The member's `etcd.yaml` remembers in a comment what they have replaced. Removing an override brings that back.

use std::path::Path;

use serde_json::Value;

use crate::adoption::Values;
use crate::error::{Error, Result};
use crate::settings::Settings;
use crate::texts;

/// Their directory in the admin folder.
pub const DIRECTORY: &str = "members";
/// A restore chooses these settings anew, so no override may have them.
pub const RESTORED: [&str; 8] = [
    "name",
    "data-dir",
    "wal-dir",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "archive-location",
    "begin-anew",
    "force-new-cluster",
];
/// JSON follows, in which `null` stands for a setting that was absent.
const MARKER: &str = "# Without admin/members: ";

/// The overrides for the member in `folder`.
pub fn read(directory: &Path, folder: &Path) -> Result<Settings> {
    let file = directory.join(folder.file_name().unwrap_or_default()).with_added_extension("yaml");
    let overrides = if file.exists() { Settings::read(&file) } else { Settings::parse(&file, String::new()) }?;

    match RESTORED.into_iter().find(|name| overrides.value(name).is_some()) {
        None => Ok(overrides),
        Some(name) => {
            let reason = format!("{name} cannot be set here, because it would also apply after a restore; remove it");
            Err(Error::Yaml { path: file, reason })
        }
    }
}

/// The settings as they were before [`add`].
pub fn remove(mut settings: Settings) -> Result<Settings> {
    let Some(line) = settings.text().split_inclusive('\n').find(|line| line.starts_with(MARKER)) else {
        return Ok(settings);
    };
    let replaced: Values = serde_json::from_str(&line[MARKER.len()..]).unwrap_or_default();

    settings = settings.with_text(settings.text().replacen(line, "", 1))?;
    replaced.iter().try_fold(settings, |settings, (name, value)| merge(settings, name, value))
}

/// Applies overrides to settings that have none. The keys of a section are overridden one by one.
pub fn add(mut settings: Settings, overrides: &Settings) -> Result<Settings> {
    let mut replaced = Values::new();
    for (name, value) in overrides.values() {
        let old = settings.value(name).cloned().unwrap_or_default();
        if let Value::Object(section) = value {
            replaced.insert(name.to_owned(), section.keys().map(|key| (key.clone(), old[key].clone())).collect());
            settings = merge(settings, name, value)?;
        } else {
            replaced.insert(name.to_owned(), old);
            settings = settings.copy(name, overrides)?;
        }
    }

    if replaced.is_empty() {
        return Ok(settings);
    }
    settings.with_text(format!("{MARKER}{}\n{}", Value::from(replaced), settings.text()))
}

/// Gives a setting, or some keys of a section, these values. `null` removes.
fn merge(settings: Settings, name: &str, value: &Value) -> Result<Settings> {
    let merged = match value {
        Value::Null | Value::String(_) => return settings.set(name, value.as_str()),
        Value::Object(keys) => {
            let mut section = settings.value(name).and_then(Value::as_object).cloned().unwrap_or_default();
            section.extend(keys.clone());
            section.retain(|_, value| !value.is_null());
            if section.is_empty() {
                return settings.set(name, None);
            }
            section.into()
        }
        list => list.clone(),
    };

    let source = settings.with_text(texts::yaml(&Values::from_iter([(name.to_owned(), merged)])))?;
    settings.copy(name, &source)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        Settings::parse(Path::new("etcd.yaml"), text.to_owned()).unwrap()
    }

    #[test]
    fn removing_overrides_brings_back_what_they_have_replaced() {
        let own = settings("a: 1\nlist: [x, y]\ntls:\n  cert: /c\n  auth: true\n");
        let overrides = settings("a: 2\nb: 2\nlist: z\ntls:\n  auth: false\n  cn: [n]\nnew: {k: v}\n");
        let expected = settings("a: 2\nb: 2\nlist: z\ntls: {cert: /c, auth: false, cn: [n]}\nnew: {k: v}\n");

        let added = add(own.clone(), &overrides).unwrap();
        assert_eq!(added.differences(&expected), [""; 0]);
        let removed = remove(added.clone()).unwrap();
        assert_eq!(removed.differences(&own), [""; 0]);
        assert_eq!(add(removed, &overrides).unwrap().text(), added.text(), "a second run changes nothing");
    }

    #[test]
    fn no_override_leads_a_restored_member_to_old_data() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("m1.yaml"), "data-dir: /old\n").unwrap();
        assert!(read(directory.path(), Path::new("cluster/m1")).unwrap_err().to_string().contains("after a restore"));
    }
}
