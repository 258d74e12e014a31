//! `etcdutl chart-hook STEP`: steps of the Helm chart's hooks, whose image has no shell. Only that chart runs them.
//!
//! The variables `PREVIOUS_*` are entries of the ConfigMap of a running release, if those exist.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use cmdline::dispatch::block_on;
use cmdline::fail::{Exit, Failure, Result};
use quorate_client::{Client, Config, ErrorKind};

/// These are below the deadline of a hook.
const STOP_TIMEOUT: Duration = Duration::from_secs(200);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// This covers two lost packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// A node that vanishes closes no connection.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The least time between attempts. The DNS may fail at once, and a proxy may close each connection at once.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

const UNUSED_PASSWORD: &str = "authentication is off, so the password would have no effect. Run `etcdctl user add root` \
                               with that password and `etcdctl auth enable`, or set auth.rbac.create=false";
const OPEN_SERVICE: &str = "authentication is off, so everyone who reaches the exposed Service has full access. Enable \
                            it and give the release root's password, or set networkPolicy.allowExternal=true";
const UNKNOWN_AUTH: &str = "cannot check that authentication is on. If this sync mends the members, run it without \
                            hooks, and check `etcdctl auth status` afterwards";
const REPEAT_UPGRADE: &str = "No volume was changed. When the old pods are gone, repeat the upgrade. Give it the value \
                              `resources`, because the old StatefulSet is gone too";

/// Runs the step, if this process was started for one.
pub fn run_if_called() -> Option<Result<()>> {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    match &words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [_, "chart-hook", "check-clients", advice] => Some(check_clients(advice)),
        [_, "chart-hook", "check-auth", endpoint, variables @ ..] => Some(check_auth(endpoint, variables)),
        [_, "chart-hook", "await-stop", addresses @ ..] => Some(await_stop(addresses, STOP_TIMEOUT)),
        _ => None,
    }
}

/// Whether this chart has not run yet. That includes the first sync of a takeover.
fn is_new_release() -> bool {
    std::env::var_os("PREVIOUS_MEMBERS").is_none()
}

fn has_value(variable: &str, value: &str) -> bool {
    std::env::var_os(variable).is_some_and(|found| found == value)
}

/// Fails if a running release would lose clients.
fn check_clients(advice: &str) -> Result<()> {
    if is_new_release() || has_value("PREVIOUS_CLIENTS", "namespace") {
        return Ok(());
    }
    Err(Failure::new(Exit::Error, advice))
}

/// Fails if a release without authentication gains something that needs it. Each variable tells whether the release
/// has had one of those things before.
fn check_auth(endpoint: &str, variables: &[&str]) -> Result<()> {
    let gains = |variable| variables.contains(&variable) && !has_value(variable, "true");
    // The takeover itself keeps a password that Bitnami's scripts never used.
    let gains_password = gains("PREVIOUS_PASSWORD") && !is_new_release();
    if !gains_password && !gains("PREVIOUS_EXPOSED") {
        return Ok(());
    }

    if requires_login(endpoint).map_err(|failure| failure.because(UNKNOWN_AUTH))? {
        return Ok(());
    }
    Err(Failure::new(Exit::Error, if gains_password { UNUSED_PASSWORD } else { OPEN_SERVICE }))
}

/// Tries a read, because etcd's own members tell the status of authentication only to root.
fn requires_login(endpoint: &str) -> Result<bool> {
    block_on(async {
        let client = Client::new(Config::to([endpoint]).with_timeout(REQUEST_TIMEOUT))?;
        match client.kv().get("health").await {
            Ok(_) => Ok(false),
            Err(error) if error.kind() == ErrorKind::Unauthenticated => Ok(true),
            Err(error) => Err(error.into()),
        }
    })
}

/// Waits until nothing listens at these addresses. They are tried at the same time, because the cluster is down.
fn await_stop(addresses: &[&str], timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    let wait = |address: &str| {
        await_closed_port(address, deadline).map_err(|error| {
            Failure::new(Exit::Error, format!("the old member at {address} may still run: {error}. {REPEAT_UPGRADE}"))
        })
    };

    std::thread::scope(|scope| {
        let waits: Vec<_> = addresses.iter().map(|address| scope.spawn(|| wait(address))).collect();
        waits.into_iter().try_for_each(|thread| thread.join().expect("waiting does not panic"))
    })
}

fn await_closed_port(address: &str, deadline: Instant) -> io::Result<()> {
    loop {
        let start = Instant::now();
        let reason = match connect(address) {
            Ok(None) => return Ok(()),
            Ok(Some(mut stream)) => {
                // The read ends when the member exits. The next attempt tells whether that was the reason.
                stream.set_read_timeout(Some(READ_TIMEOUT))?;
                let _ = stream.read(&mut [0]);
                io::Error::other("it accepts connections")
            }
            Err(error) => error,
        };

        if Instant::now() >= deadline {
            return Err(reason);
        }
        std::thread::sleep(RETRY_INTERVAL.saturating_sub(start.elapsed()));
    }
}

/// `None` if the pod has lost its name, or its port does not answer. A failure of the DNS shows neither.
fn connect(address: &str) -> io::Result<Option<TcpStream>> {
    match os::resolve(address) {
        Ok(found) => Ok(found.iter().find_map(|it| TcpStream::connect_timeout(it, CONNECT_TIMEOUT).ok())),
        Err(error) if os::is_unknown_host(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn the_wait_fails_until_the_member_has_stopped() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();

        let failure = await_stop(&[&address], Duration::ZERO).unwrap_err();
        assert!(failure.text.unwrap().contains("may still run: it accepts connections"));

        // The first connection is that of the wait above.
        let member = std::thread::spawn(move || assert_eq!(listener.incoming().take(2).count(), 2));
        await_stop(&[&address], STOP_TIMEOUT).unwrap();
        member.join().unwrap();
    }

    #[test]
    fn a_failed_lookup_is_no_stopped_member() {
        assert!(await_stop(&["no-port"], Duration::ZERO).is_err());
    }
}
