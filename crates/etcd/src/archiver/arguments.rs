//! Examines `--archive-args`. A second list replaces the first, which must neither expose backups nor let them expire.

use archive::Recipients;
use config::Config;

/// Whether `--archive-args` has this flag.
pub(super) fn is_given(config: &Config, flag: &str) -> bool {
    config.archive_args.iter().any(|word| word.split('=').next() == Some(&format!("--{flag}")))
}

/// The flags for the recipients that only a replaced list has. An invalid one is omitted, and so stops no backup.
pub(super) fn kept_recipients(config: &Config) -> Vec<String> {
    if ["recipient", "recipients-file", "unencrypted"].iter().any(|flag| is_given(config, flag)) {
        return Vec::new();
    }

    let keys = values(config, "--recipient").flat_map(|keys| keys.split(','));
    let keys = keys.filter(|&key| Recipients::new(vec![key.to_owned()], &[]).is_ok());
    let files = values(config, "--recipients-file").filter(|&file| Recipients::new(vec![], &[file.to_owned()]).is_ok());
    keys.map(|key| format!("--recipient={key}")).chain(files.map(|file| format!("--recipients-file={file}"))).collect()
}

/// A message, if only a replaced list has a retention. Applying it could delete backups, and so could ignoring it.
pub(super) fn ambiguity(config: &Config) -> Option<String> {
    let period = values(config, "--retain").last()?;
    if is_given(config, "retain") {
        return None;
    }
    Some(format!("archive-args is given several times, and the last lacks --retain={period}: join them into one list"))
}

fn values<'a>(config: &'a Config, flag: &'a str) -> impl Iterator<Item = &'a str> {
    config::argument_values(&config.replaced_archive_args, flag)
}
