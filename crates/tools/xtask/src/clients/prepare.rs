//! Fetches and builds each program once, in `.cache/clients`. The lock files next to the programs pin their
//! dependencies.

use crate::{go, shell};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The flags with which javac treats all its warnings as errors.
pub const JAVA_LINTS: [&str; 2] = ["-Xlint:all,-path", "-Werror"];

/// Where libraries and tools are installed.
pub fn cache() -> PathBuf {
    shell::root().join(".cache").join("clients")
}

/// A folder of `compat/clients`.
pub fn source(name: &str) -> PathBuf {
    shell::root().join("compat").join("clients").join(name)
}

/// Builds a Go program. The module file selects the release of the client.
pub fn go(cache: &Path, folder: &str, module: &str) -> Result<Command> {
    let cache = cache.join("go");
    let program = cache.join("bin").join(format!("{folder}-{}", module.trim_end_matches(".mod")));
    let mut build = go::command(&source(folder), "build");
    build.args(["-modfile", module, "-o"]).arg(&program).arg(".");
    shell::run(build)?;
    Ok(Command::new(program))
}

/// Builds `go/reconnect` with the client of this module file.
pub fn go_reconnect(module: &str) -> Result<Command> {
    let program = cache().join("go").join("bin").join("reconnect");
    let mut build = go::command(&source("go"), "build");
    build.env("CGO_ENABLED", "0").args(["-modfile", module, "-o"]).arg(&program).arg("./reconnect");
    shell::run(build)?;
    Ok(Command::new(program))
}

/// Builds the Rust test program.
pub fn rust(cache: &Path) -> Result<Command> {
    rust_program(cache, "compat-rust")
}

/// Builds a program of the folder `rust`. It has its own workspace, to keep its dependencies out of the server's lock file. The
/// client library needs `protoc`, which a small wrapper around `protox` provides.
pub fn rust_program(cache: &Path, name: &str) -> Result<Command> {
    let manifest = source("rust").join("Cargo.toml");
    let target = cache.join("rust");
    let build = |package: &str| {
        let mut build = shell::cargo(&["build", "-q", "--locked", "-p", package, "--manifest-path"]);
        build.arg(&manifest).env("CARGO_TARGET_DIR", &target);
        build
    };
    shell::run(build("compat-protoc"))?;
    let mut program = build("compat-rust");
    program.env("PROTOC", target.join("debug").join("compat-protoc"));
    shell::run(program)?;
    Ok(Command::new(target.join("debug").join(name)))
}

/// Prepares a Python program in its own virtual environment.
pub fn python(cache: &Path, name: &str) -> Result<Command> {
    let mut program = interpreter(cache, name)?;
    program.arg(source(name).join("main.py"));
    Ok(program)
}

/// `python-v2` uses the libraries and modules of `gateway`.
pub fn python_v2(cache: &Path) -> Result<Command> {
    let mut program = interpreter(cache, "gateway")?;
    program.arg(source("python-v2").join("main.py")).env("PYTHONPATH", source("gateway"));
    Ok(program)
}

/// Python in a virtual environment with the packages of a folder. `requirements.txt` lists wheels. The optional
/// `sources.txt` lists packages without wheels, which are built afterwards.
pub fn interpreter(cache: &Path, name: &str) -> Result<Command> {
    let folder = cache.join(name);
    let python = folder.join("bin").join("python");
    let (wheels, sources) = (source(name).join("requirements.txt"), source(name).join("sources.txt"));
    let mut version = Command::new("python3");
    version.args(["-c", "import sys; print(sys.version, sys.base_prefix)"]);
    let mut from = vec![shell::stdout(version)?, read(&wheels)?];
    if sources.exists() {
        from.push(read(&sources)?);
    }
    once(&folder, &from, || {
        let mut environment = Command::new("python3");
        environment.args(["-m", "venv"]).arg(&folder);
        shell::run(environment).context("if venv is missing: apt-get install python3-venv")?;
        let install = |option: &str, list: &Path| {
            let mut pip = Command::new(&python);
            pip.args(["-m", "pip", "install", "--quiet", "--no-deps", option, "--requirement"]).arg(list);
            pip.env("PIP_DISABLE_PIP_VERSION_CHECK", "1").env("PIP_ROOT_USER_ACTION", "ignore");
            shell::run(pip)
        };
        install("--only-binary=:all:", &wheels)?;
        if sources.exists() { install("--no-build-isolation", &sources) } else { Ok(()) }
    })?;
    let mut interpreter = Command::new(&python);
    interpreter.arg("-B");
    Ok(interpreter)
}

/// Prepares the test program for Node.
pub fn node(cache: &Path) -> Result<Command> {
    node_script(cache, &source("node").join("main.js"))
}

/// Installs the client next to a copy of the lock file. The script finds it through `NODE_PATH`.
pub fn node_script(cache: &Path, script: &Path) -> Result<Command> {
    let folder = cache.join("node");
    let files = ["package.json", "package-lock.json"].map(|name| (name, source("node").join(name)));
    once(&folder, &[read(&files[0].1)?, read(&files[1].1)?], || {
        for (name, from) in &files {
            fs::copy(from, folder.join(name)).with_context(|| format!("cannot copy {}", from.display()))?;
        }
        let mut install = Command::new("npm");
        // No package in the lock file needs its install script.
        install.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent", "--cache"]);
        install.arg(cache.join("npm")).current_dir(&folder);
        shell::run(install)
    })?;
    let mut program = Command::new("node");
    program.arg(script).env("NODE_PATH", folder.join("node_modules"));
    Ok(program)
}

/// Builds the Java test program.
pub fn java(cache: &Path) -> Result<Command> {
    let mut sources = Vec::new();
    for entry in fs::read_dir(source("java").join("src"))? {
        sources.push(entry?.path());
    }
    sources.sort();
    java_class(cache, &sources, "Main", &[])
}

/// Builds `java/Reconnect.java`.
pub fn java_reconnect(cache: &Path) -> Result<Command> {
    java_class(cache, &[source("java").join("Reconnect.java")], "Reconnect", &JAVA_LINTS)
}

/// Maven fetches the libraries and writes the classpath, and javac compiles with these flags.
pub fn java_class(cache: &Path, sources: &[PathBuf], main: &str, flags: &[&str]) -> Result<Command> {
    let folder = cache.join("java");
    let model = source("java").join("pom.xml");
    let (libraries, classes) = (folder.join("classpath"), folder.join("classes").join(main));
    let wanted = read(&model)?;
    once(&folder, std::slice::from_ref(&wanted), || {
        let mut fetch = Command::new("mvn");
        fetch.args(["--quiet", "--batch-mode", "--file"]).arg(&model);
        fetch.arg(format!("-Dmaven.repo.local={}", folder.join("repository").display()));
        fetch.arg("dependency:build-classpath").arg(format!("-Dmdep.outputFile={}", libraries.display()));
        shell::stdout(fetch).map(drop)
    })?;
    let libraries = read(&libraries)?;
    let mut from = vec![wanted];
    for path in sources {
        from.push(read(path)?);
    }
    once(&classes, &from, || {
        let mut compile = Command::new("javac");
        compile.args(["--release", "25", "-d"]).arg(&classes).args(["-cp", &libraries]).args(flags).args(sources);
        shell::run(compile)
    })?;
    let mut program = Command::new("java");
    program.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]);
    program.arg(format!("{}:{libraries}", classes.display())).arg(main);
    Ok(program)
}

/// Rebuilds `folder` with `make`, unless an earlier build from the same inputs has completed.
fn once(folder: &Path, from: &[String], make: impl FnOnce() -> Result<()>) -> Result<()> {
    let stamp = folder.join("made-from");
    // Some outputs contain the folder's path, so a moved copy is stale.
    let from = format!("{}\n{}", folder.display(), from.join("\n"));
    if fs::read_to_string(&stamp).is_ok_and(|text| text == from) {
        return Ok(());
    }
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    make()?;
    fs::write(stamp, from)?;
    Ok(())
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}
