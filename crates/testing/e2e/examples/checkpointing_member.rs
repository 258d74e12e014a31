//! A member that checkpoints its leases every second, for tests. No flag can change the default of five minutes.

use config::Action;
use std::process::ExitCode;
use std::time::Duration;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Ok(Action::Run(mut config, _)) = config::parse(&arguments, &[]) else {
        panic!("these flags do not describe a member: {arguments:?}");
    };
    assert!(config.lease_checkpoint_interval.is_some(), "--feature-gates LeaseCheckpoint=true is missing");
    config.lease_checkpoint_interval = Some(Duration::from_secs(1));
    telemetry::logging::install(config.log);
    let code = etcd::serve::main(&config, "unknown");
    telemetry::logging::flush();
    ExitCode::from(code as u8)
}
