//! Builds the drivers of `cargo x chaos --clients`: one small program for each client library.

use super::{prepare, require_java, require_node, require_python};
use crate::go;
use anyhow::{Context, Result};
use clap::ValueEnum;
use std::path::Path;
use std::process::Command;

/// A row of the table of clients.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Driver {
    Go,
    Jetcd,
    Grpcio,
    Node,
    EtcdClient,
    Client,
    Json,
}

impl Driver {
    /// Builds the driver, and returns the value of the flag `--driver` of `chaos`. `bin` holds our programs.
    pub fn prepare(self, bin: &Path) -> Result<String> {
        let name = self.to_possible_value().expect("no driver is hidden").get_name().to_owned();
        let command = self.command(bin).with_context(|| format!("cannot prepare the driver {name}"))?;
        let variables = command.get_envs().filter_map(|(name, value)| Some((name.display(), value?.display())));
        let mut words: Vec<String> = variables.map(|(name, value)| format!("{name}={value}")).collect();
        words.push(command.get_program().display().to_string());
        words.extend(command.get_args().map(|word| word.display().to_string()));
        // jetcd retries a failed call at the next member, which hides failures unless calls overlap.
        let puts = if self == Driver::Jetcd { 8 } else { 1 };
        Ok(serde_json::json!({ "name": name, "puts": puts, "words": words }).to_string())
    }

    fn command(self, bin: &Path) -> Result<Command> {
        let (cache, folder) = (prepare::cache(), prepare::source("drivers"));
        let python = |file: &str| {
            require_python()?;
            let mut python = prepare::interpreter(&cache, "python")?;
            python.arg(folder.join(file));
            Ok(python)
        };
        match self {
            Driver::Go => go::build("clients/go", "./driver", "driver").map(Command::new),
            Driver::Jetcd => {
                require_java()?;
                prepare::java_class(&cache, &[folder.join("Driver.java")], "Driver", &prepare::JAVA_LINTS)
            }
            Driver::Grpcio => python("grpcio_driver.py"),
            Driver::Node => require_node().and_then(|()| prepare::node_script(&cache, &folder.join("driver.js"))),
            Driver::EtcdClient => prepare::rust_program(&cache, "driver"),
            Driver::Client => Ok(Command::new(bin.join("chaos-driver"))),
            Driver::Json => python("json_driver.py"),
        }
    }
}
