//! `watch` and `exec-watch`. Both skip changes of directories.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

use cmdline::fail::{Exit, Result};
use cmdline::out;
use hyper::Method;
use tokio::process::Command;
use tokio::time::{Instant, sleep_until};

use super::cluster::Cluster;
use super::commands::{AFTER_INDEX, FOREVER, OUTPUT, RECURSIVE};
use super::error::{failure, refusal};
use super::http::{Request, boolean};
use super::line::Line;
use super::reply::Reply;
use super::{keys, print, settings};
use crate::process;

/// The shortest time between two waits that end without a change.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The changes of a key, in order.
struct Changes<'a> {
    cluster: Cluster,
    key: &'a [u8],
    is_recursive: bool,
    /// The index of the next change, or 0 for the first one from now on.
    index: u64,
}

impl<'a> Changes<'a> {
    fn new(cluster: Cluster, key: &'a [u8], line: &Line) -> Self {
        let index =
            u64::try_from(line.number(&AFTER_INDEX)).ok().filter(|after| *after > 0).map_or(0, |after| after + 1);
        Changes { cluster, key, is_recursive: line.is_on(&RECURSIVE), index }
    }

    /// Waits for the next change. A server or a proxy may end a wait with an empty body; the wait is then repeated.
    async fn next(&mut self) -> Result<Reply> {
        let index = self.index.to_string();
        let parameters =
            [("recursive", boolean(self.is_recursive)), ("wait", b"true"), ("waitIndex", index.as_bytes())];
        let request = Request { is_wait: true, ..Request::key(Method::GET, self.key, &parameters) };
        loop {
            let retry = Instant::now() + RETRY_INTERVAL;
            let response = self.cluster.send(&request).await?;
            if response.status != 200 || !response.body.is_empty() {
                let reply = Reply::of(&response)?;
                self.index = reply.node().modified.saturating_add(1);
                return Ok(reply);
            }
            sleep_until(retry).await;
        }
    }
}

/// `watch`
pub async fn watch(line: &Line) -> Result<()> {
    let mut changes = Changes::new(settings::connect(line).await?, keys::key(line)?, line);
    loop {
        let reply = changes.next().await?;
        if reply.node().is_dir {
            continue;
        }
        if changes.is_recursive {
            out::line(&format!("[{}] {}", reply.action, reply.node().key))?;
        }
        print::reply(&reply, &line.text(&OUTPUT))?;
        if !line.is_on(&FOREVER) {
            return Ok(());
        }
    }
}

/// `exec-watch`. As in etcdctl, it does not wait for the command, and without `--` after the key, the key comes last.
pub async fn exec_watch(line: &Line) -> Result<()> {
    let cluster = settings::connect(line).await?;
    let (key, program, arguments) = match (line.separator, line.arguments.as_slice()) {
        (Some(1..), [key, program, arguments @ ..]) | (_, [program, arguments @ .., key]) => (key, program, arguments),
        _ => return Err(failure(Exit::Error, "key and command to exec required")),
    };
    let mut changes = Changes::new(cluster, key, line);
    loop {
        let reply = changes.next().await?;
        let node = reply.node();
        if node.is_dir {
            out::error_line(format_args!("Ignored dir {} change", node.key));
            continue;
        }
        Command::new(OsStr::from_bytes(program))
            .args(arguments.iter().map(|argument| OsStr::from_bytes(argument)))
            .env("ETCD_WATCH_ACTION", &reply.action)
            .env("ETCD_WATCH_MODIFIED_INDEX", node.modified.to_string())
            .env("ETCD_WATCH_KEY", &node.key)
            .env("ETCD_WATCH_VALUE", &node.value)
            .stdin(Stdio::null())
            .spawn()
            .map_err(|error| refusal(process::not_started(program, &error)))?;
    }
}
