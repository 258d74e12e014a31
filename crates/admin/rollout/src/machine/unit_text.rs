//! Writes Quorate's unit for an adopted member. It keeps the user, the order and the resources of the former one.

use std::collections::BTreeSet;
use std::path::Path;

use super::systemd::NAME;
use crate::files::UNIT_TEXT;
use crate::wire::Former;

/// The settings with these beginnings are copied.
const KEPT: [&str; 21] = [
    "After",
    "Before",
    "Wants",
    "Requires",
    "BindsTo",
    "Condition",
    "Assert",
    "Group",
    "SupplementaryGroups",
    "Nice",
    "IO",
    "CPU",
    "Memory",
    "OOM",
    "Slice",
    "IPAddress",
    "LogsDirectory",
    "ReadWritePaths",
    "RuntimeDirectory",
    "WantedBy",
    "RequiredBy",
];
/// Quorate's unit or its settings do the job of these.
const REPLACED: [&str; 14] = [
    "Description",
    "Documentation",
    "Type",
    "User",
    "Environment",
    "Restart",
    "StartLimit",
    "Timeout",
    "LimitNOFILE",
    "NotifyAccess",
    "WorkingDirectory",
    "PermissionsStartOnly",
    "StateDirectory",
    "Alias",
];
/// Quorate's unit makes these read-only.
const PROTECTED: [&str; 5] = ["/boot", "/etc", "/home", "/root", "/usr"];

/// Returns the text, and the settings of the `old` one that it lacks.
pub fn replacing(old: &str, former: &Former, user: &str, program: &Path) -> (String, Vec<String>) {
    // systemd would give the member's user all files in a state directory.
    let lines = UNIT_TEXT.lines().filter(|line| !line.starts_with("StateDirectory"));
    let mut text: String = lines.flat_map(|line| [line, "\n"]).collect();
    text = text.replace("User=etcd", &format!("User={user}")).replace("/usr/bin/etcd", &word(program));

    text += &format!("\n# For the member that has run in {}.\n[Unit]\n", former.unit);
    if former.unit != NAME {
        text += &format!("Conflicts={0}\nAfter={0}\n", former.unit);
    }
    let paths = || former.wal_dir.iter().chain([&former.data_dir]);
    text.extend(paths().map(|path| format!("RequiresMountsFor={}\n", word(path))));

    text += "[Service]\n";
    let protected = paths().filter(|path| PROTECTED.iter().any(|top| path.starts_with(top)));
    text.extend(protected.map(|path| format!("ReadWritePaths={}\n", word(path))));
    if user == "root" {
        text += "# Its files may belong to another user.\nCapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_FOWNER\n";
    }

    let mut dropped = BTreeSet::new();
    let mut section = "";
    let mut written = "[Service]";
    let lines = old.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
    let old = lines.collect::<Vec<_>>().join("\n").replace("\\\n", " ");
    for line in old.lines() {
        match line.split_once('=').map(|(name, _)| name.trim()) {
            None if line.starts_with('[') => section = line,
            None | Some("ExecStart") => {}
            Some(_) if UNIT_TEXT.lines().any(|own| own == line) => {}
            Some(name) if KEPT.iter().any(|start| name.starts_with(start)) => {
                if std::mem::replace(&mut written, section) != section {
                    text += &format!("{section}\n");
                }
                text += &format!("{line}\n");
            }
            Some(name) if REPLACED.iter().any(|start| name.starts_with(start)) => {}
            Some(name) => drop(dropped.insert(name.to_owned())),
        }
    }
    (text, Vec::from_iter(dropped))
}

/// A path as one word of a unit.
fn word(path: &Path) -> String {
    let text = path.to_string_lossy().replace('%', "%%");
    if text.contains([' ', '"', '\'', '\\']) {
        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_and_the_resources_are_kept_and_commands_are_named() {
        let old = "# /etc/systemd/system/kv.service\n[Unit]\nAfter=a.mount\n[Service]\nExecStartPre=/bin/true\n\
                   ExecStart=/opt/etcd \\\n# Why.\n  --name=a \\\n  --data-dir=/x\nNice=-20\nUser=kv\n";
        let former = Former { unit: "kv.service".to_owned(), data_dir: "/home/a b%".into(), ..Former::default() };
        let (text, dropped) = replacing(old, &former, "kv", Path::new("/q/etcd"));

        assert_eq!(dropped, ["ExecStartPre"]);
        assert!(text.contains("\nUser=kv\n") && text.contains("\nExecStart=/q/etcd "), "{text}");
        assert!(text.ends_with(
            "[Unit]\nConflicts=kv.service\nAfter=kv.service\nRequiresMountsFor=\"/home/a b%%\"\n\
             [Service]\nReadWritePaths=\"/home/a b%%\"\n[Unit]\nAfter=a.mount\n[Service]\nNice=-20\n"
        ));
    }
}
