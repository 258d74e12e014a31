//! A clock that a busy machine cannot advance.

use std::time::Duration;

/// The step of the clock.
const TICK: Duration = Duration::from_millis(1);
/// The real time in which the kernel can deliver data on loopback, per step.
const DELIVERY: Duration = Duration::from_micros(50);

/// Pauses tokio's clock. From now on it advances by one step whenever all tasks wait, so a timeout counts the rounds of
/// the runtime and not the time in which the process was stalled.
///
/// A paused clock alone jumps to the next timeout whenever a task waits for a socket.
pub fn start() {
    tokio::time::pause();
    tokio::spawn(async {
        loop {
            tokio::time::sleep(TICK).await;
            std::thread::sleep(DELIVERY);
        }
    });
}
