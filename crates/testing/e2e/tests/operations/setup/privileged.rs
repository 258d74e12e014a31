//! Patroni and a real PostgreSQL with a folder of `add-client --gateway`.

use super::Setup;
use serde_json::json;
use std::fs;
use testkit::{Process, command, http1, project_root, tier, until};

/// PostgreSQL refuses to run as root. The capability lets its user read the test's files.
const AS_POSTGRES: &str = "setpriv --reuid=postgres --regid=postgres --clear-groups \
    --inh-caps=+dac_read_search --ambient-caps=+dac_read_search";

#[tokio::test]
async fn patroni_runs_on_a_generated_cluster() {
    tier::require("privileged");
    let python = project_root().join(".cache/clients/gateway/bin/python");
    assert!(python.exists(), "Patroni is missing: run `cargo x check --only privileged`");
    let setup = Setup::start("setup-patroni", 1, "").await;
    let programs = setup.page.try_run("ls -d /usr/lib/postgresql/*/bin | tail -1").await;
    let programs = programs.expect("PostgreSQL is missing: run `apt-get install postgresql`");
    // The user postgres may have no access to the target directory.
    let directory = tempfile::tempdir().expect("a temporary directory");
    let home = directory.path();
    let add = "etcdutl cluster add-client patroni --prefix /service/ --gateway";
    setup.admin(&format!("{add}; cp cluster/patroni/* '{0}'; chown -R postgres '{0}'", home.display())).await;

    let [api, sql] = [2, 3].map(|number| format!("127.0.0.1:{}", setup.cluster.ports.port(number)));
    let password = fs::read_to_string(home.join("password")).expect("the file exists");
    let configuration = json!({
        "scope": "test",
        "name": "node1",
        "etcd3": {
            "hosts": [setup.cluster.members[0].endpoint()],
            "protocol": "https",
            "cacert": "ca.pem",
            "cert": "gateway-cert.pem",
            "key": "gateway-key.pem",
            "username": "patroni",
            "password": password.trim(),
        },
        "restapi": { "listen": api, "connect_address": api },
        "watchdog": { "mode": "off" },
        "bootstrap": { "dcs": { "loop_wait": 1 }, "initdb": ["no-sync", { "auth": "trust" }, { "locale": "C" }] },
        "postgresql": {
            "listen": sql,
            "connect_address": sql,
            "bin_dir": programs.trim(),
            "data_dir": home.join("data"),
            "pgpass": home.join("pgpass"),
            "authentication": { "superuser": { "username": "postgres" }, "replication": { "username": "replicator" } },
            "parameters": { "unix_socket_directories": home, "dynamic_shared_memory_type": "mmap" },
        },
    });
    fs::write(home.join("patroni.yml"), configuration.to_string()).expect("it can be written");
    // The namespace ends PostgreSQL, which Patroni detaches. The shell stays its first process.
    let mut patroni = command::new("unshare");
    patroni.args(["--pid", "--kill-child", "--mount-proc", "--ipc", "sh", "-c"]).current_dir(home);
    patroni.arg(format!("{AS_POSTGRES} env -i \"$0\" -B -m patroni patroni.yml; exit $?")).arg(python);
    let _patroni = Process::spawn_logged(&mut patroni, &setup.path("patroni.log")).expect("Patroni starts");

    let get = async |path: &str| http1::try_get(setup.cluster.ports.port(2), path).await.ok();
    until("PostgreSQL is the primary", async || get("/primary").await.filter(|it| it.status == 200)).await;
    assert_eq!(setup.admin("etcdctl get /service/test/leader --print-value-only").await, "node1\n");
    // Patroni learns of changes through a watch.
    setup.admin(r#"etcdctl put /service/test/config '{"loop_wait": 1, "ttl": 77}'"#).await;
    until("Patroni has the change", async || get("/config").await.filter(|it| it.text().contains("77"))).await;
}
