//! `deploy/commands.json` lists the commands and flags that the programs have.

use serde_json::{Value, json};

const SERVER: &str = "\
Runs one member of a cluster of Quorate, a distributed key-value store with the API and the flags of etcd.

Each flag can also be given as an environment variable: ETCD_ and its name in capitals, with _ for -. The systemd unit \
reads these from /etc/default/etcd. With --config-file, the environment and the other flags are ignored.

At its first start with a data directory of etcd 3.5 to 3.7, a member imports the data. etcdutl-export(1) converts it \
back.

etcd --version prints the version, and etcd playground runs a whole cluster on this machine.";

#[test]
fn the_description_for_the_man_pages_is_current() {
    let mut programs = json!([server(), etcdctl::manual(), etcdutl::manual()]);
    remove_empty_fields(&mut programs);
    let (path, current) = (testkit::project_root().join("deploy/commands.json"), format!("{programs:#}\n"));
    if std::env::var_os("COMMANDS_UPDATE").is_some() {
        std::fs::write(&path, &current).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap();
    assert!(
        stored == current,
        "deploy/commands.json is outdated: run `COMMANDS_UPDATE=1 cargo t --test etcdctl commands::`"
    );
}

fn server() -> Value {
    let flags = config::flag_help().map(|flag| {
        json!({
            "name": flag.name,
            "help": flag.text,
            "section": flag.section,
            "value": "value",
            "needs_equals": true,
            "default": Some(flag.default).filter(|default| !default.is_empty()),
        })
    });
    json!({
        "name": "etcd",
        "about": "distributed key-value store",
        "description": SERVER,
        "usage": "etcd [flags]",
        "flags": flags.collect::<Value>(),
    })
}

fn remove_empty_fields(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_empty_fields),
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null() && *field != false && *field != json!([]));
            fields.values_mut().for_each(remove_empty_fields);
        }
        _ => {}
    }
}
