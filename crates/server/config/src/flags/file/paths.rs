//! `paths-relative-to-file`: lets the folder of a configuration file be moved with the files that it names.

use crate::flags::table::FLAGS;
use crate::flags::{Value, Values};
use std::path::Path;

/// The flags that are paths, besides those whose names end with `-file`.
const PATHS: [&str; 8] = [
    "data-dir",
    "wal-dir",
    "audit-log",
    "archive-location",
    "initial-restore-from",
    "discovery-cert",
    "discovery-key",
    "discovery-cacert",
];
/// The log outputs that are not files.
const STREAMS: [&str; 4] = ["default", "stderr", "stdout", "systemd/journal"];

/// Makes all relative paths absolute, if the file at `path` asks for that.
pub(super) fn resolve(values: &mut Values, path: &str) -> Result<(), String> {
    if !values.boolean("paths-relative-to-file") {
        return Ok(());
    }
    let file = std::path::absolute(path).map_err(|error| format!("cannot find the folder of the file: {error}"))?;
    let folder = file.parent().and_then(Path::to_str).ok_or("the path of the file's folder is not UTF-8")?;
    make_absolute(values, folder);
    Ok(())
}

/// Lets all relative paths start at `folder`.
pub(crate) fn make_absolute(values: &mut Values, folder: &str) {
    let absolute = |text: &str| match text.is_empty()
        || text.starts_with('/')
        || ["s3:", "gs:", "az:"].iter().any(|it| text.starts_with(it))
    {
        true => text.to_owned(),
        false if text.contains("://") => text.to_owned(),
        false => format!("{}/{text}", folder.trim_end_matches('/')),
    };
    if !values.is_given("data-dir") || values.text("data-dir").is_empty() {
        values.given.insert("data-dir", Value::Text(format!("{}.etcd", values.text("name"))));
    }
    for name in FLAGS.iter().map(|flag| flag.name) {
        match values.given.get_mut(name) {
            Some(Value::Text(text)) if name.ends_with("-file") || PATHS.contains(&name) => *text = absolute(text),
            Some(Value::Text(options)) if name == "auth-token" => {
                let resolved = options.split(',').map(|option| match option.split_once('=') {
                    Some((key @ ("priv-key" | "pub-key"), file)) => format!("{key}={}", absolute(file)),
                    _ => option.to_owned(),
                });
                *options = resolved.collect::<Vec<_>>().join(",");
            }
            Some(Value::List(outputs)) if name == "log-outputs" => {
                outputs.iter_mut().filter(|it| !STREAMS.contains(&it.as_str())).for_each(|it| *it = absolute(it));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::flags::file::Settings;

    #[test]
    fn paths_start_at_the_folder_only_on_request() {
        let text = "log-outputs: [stderr, a.log]\nauth-token: jwt,priv-key=k,ttl=1m\narchive-location: s3://b/p\n\
                    wal-dir: /wal\npeer-transport-security:\n  cert-file: tls/c.pem\n";
        let read = |text: &str| {
            let values = Settings::new("/srv/m1/etcd.yaml", text.as_bytes()).unwrap().values;
            ["log-outputs", "auth-token", "archive-location", "wal-dir", "peer-cert-file"].map(|name| values.text(name))
        };
        assert_eq!(read(text), ["stderr,a.log", "jwt,priv-key=k,ttl=1m", "s3://b/p", "/wal", "tls/c.pem"]);
        assert_eq!(
            read(&format!("{text}paths-relative-to-file: true\n")),
            ["stderr,/srv/m1/a.log", "jwt,priv-key=/srv/m1/k,ttl=1m", "s3://b/p", "/wal", "/srv/m1/tls/c.pem"]
        );
    }
}
