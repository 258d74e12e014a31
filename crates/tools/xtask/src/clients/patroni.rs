//! Patroni with a real PostgreSQL, while members of Quorate fail. The program in `compat/clients/patroni` starts the
//! processes, and its namespaces ensure that none is left behind.

use super::{prepare, require_python};
use crate::build::Profile;
use crate::shell;
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::{self, Command};
use std::{env, fs};

/// The shell stays the first process of the namespace. It reaps the postmasters, which Patroni detaches.
const INIT: &str = r#""$@"; exit $?"#;

/// Runs the program with the libraries and modules of `gateway`. Builds the server unless `QUORATE_BIN` is set.
pub fn patroni() -> Result<()> {
    require_python()?;
    shell::require("ip", "iproute2")?;
    shell::require("mount", "mount")?;
    shell::require("setpriv", "util-linux")?;
    shell::require("unshare", "util-linux")?;
    let postgres = postgres_programs().context("PostgreSQL is missing: apt-get install postgresql")?;
    shell::run(in_namespaces(&Command::new("true"))).context("cannot create namespaces: run this step as root")?;
    let bin =
        env::var_os("QUORATE_BIN").map_or_else(|| Profile::Optimised.programs(&["etcd"]), |bin| Ok(bin.into()))?;
    let mut program = prepare::interpreter(&prepare::cache(), "gateway")?;
    // The user postgres may have no access to the target directory.
    let directory = env::temp_dir().join(format!("quorate-patroni-{}", process::id()));
    fs::create_dir(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    program.arg(prepare::source("patroni").join("main.py")).args([&bin.join("etcd"), &postgres, &directory]);
    let mut test = in_namespaces(&program);
    test.env("PYTHONPATH", prepare::source("gateway"));
    shell::run(test).with_context(|| format!("the logs and data are in {}", directory.display()))?;
    Ok(fs::remove_dir_all(directory)?)
}

/// Installs Patroni in `.cache/clients/gateway`.
pub fn install_patroni() -> Result<()> {
    require_python()?;
    prepare::interpreter(&prepare::cache(), "gateway").map(drop)
}

fn in_namespaces(program: &Command) -> Command {
    let mut unshare = Command::new("unshare");
    unshare.args(["--pid", "--kill-child", "--mount-proc", "--net", "--ipc", "sh", "-c", INIT, "sh"]);
    unshare.arg(program.get_program()).args(program.get_args());
    unshare
}

/// The directory with the programs of an installed server. Debian does not put them in `PATH`.
fn postgres_programs() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").is_file()).max()
}
