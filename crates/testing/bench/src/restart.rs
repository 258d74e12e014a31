//! Measures how soon a killed member serves reads again.
//!
//! A single member is filled with keys, each put once. Txns would fill faster, but lengthen the log that etcd
//! replays.
//!
//! The member is killed with SIGKILL and restarted on its data. The result is the time from the start of the process to
//! the first successful linearizable range. The files are still in the page cache, for both programs.

use std::path::Path;
use std::rc::Rc;

use anyhow::{Result, anyhow, ensure};
use proto::etcdserverpb::{RangeRequest, RangeResponse};

use crate::cluster::{self, Cluster, Shape};
use crate::figure::Measurement;
use crate::grpc;
use crate::keyspace::Keyspace;
use crate::load::{self, Load};
use crate::plan::Plan;
use crate::request::Kind;

const KEYS: usize = 450_000;
const VALUE_BYTES: usize = 1 << 10;

/// Fills one member of this program, kills it and restarts it.
///
/// # Errors
/// When filling or restarting fails, or data is lost.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let keys = KEYS * plan.scale;
    let (keyspace, flags) = (Rc::new(Keyspace::new(keys, VALUE_BYTES)), plan.flags_for(keys * VALUE_BYTES));
    let mut cluster = Cluster::start(program, &Shape { members: 1, is_secured: false }, directory, &flags)?;
    let filled = load::run(&[cluster.endpoint(0).clone()], &keyspace, &Load::fill(Kind::Put, keys as u64))?;
    ensure!(filled.failures.is_empty(), "filling failed: {:?}", filled.failures);
    let revision = cluster::revision(cluster.endpoint(0))?;
    let resident_before = cluster.resident_bytes();

    // The key that was put first; the load counts down.
    let number = keyspace.len() - 1;
    let request = RangeRequest { key: keyspace.key(number), ..Default::default() };
    let (took, first) = cluster.restart(0, |endpoint| load::call(endpoint, Kind::Range.path(), &request))?;
    let server_us_per_request = cluster.process_seconds() * 1e6;
    check_first(&keyspace, number, revision, &first).map_err(|reason| anyhow!(reason))?;
    let everything = RangeRequest {
        key: b"\0".as_slice().into(),
        range_end: b"\0".as_slice().into(),
        count_only: true,
        ..Default::default()
    };
    let all: RangeResponse = load::call(cluster.endpoint(0), Kind::Range.path(), &everything)?;
    ensure!(
        all.count == keyspace.len() as i64,
        "{} keys were written, but {} exist after the restart",
        keyspace.len(),
        all.count
    );
    let resident_after = cluster.resident_bytes();
    let first_read_us = took.as_secs_f64() * 1e6;
    Ok(Measurement {
        first_read_us,
        server_us_per_request,
        resident_before,
        resident_after,
        answered: filled.answered,
        ..Default::default()
    })
}

/// Checks that the first reply reflects all acknowledged writes.
fn check_first(keyspace: &Keyspace, number: usize, revision: i64, first: &RangeResponse) -> Result<(), String> {
    let mut body = Vec::new();
    grpc::frame(first, &mut body);
    let found = Kind::Range.check(keyspace, number, revision, &body)?;
    if found != revision {
        return Err(format!("revision {found} after the restart, {revision} before"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;
    use proto::mvccpb::KeyValue;

    use super::*;

    #[test]
    fn the_first_reply_must_reflect_all_acknowledged_writes() {
        let keyspace = Keyspace::new(3, 256);
        let answer = |number, revision| {
            let (key, value) = (keyspace.key(number), keyspace.value(number));
            let kv = KeyValue { key, value, mod_revision: 2, version: 1, ..Default::default() };
            let header = Some(ResponseHeader { revision, ..Default::default() });
            RangeResponse { header, kvs: vec![kv], count: 1, ..Default::default() }
        };
        assert_eq!(check_first(&keyspace, 2, 9, &answer(2, 9)), Ok(()));
        assert!(check_first(&keyspace, 2, 9, &answer(1, 9)).is_err());
        assert!(check_first(&keyspace, 2, 9, &answer(2, 8)).unwrap_err().contains("stale"));
        assert!(check_first(&keyspace, 2, 9, &answer(2, 10)).unwrap_err().contains("9 before"));
        let empty = RangeResponse { kvs: vec![], count: 0, ..answer(2, 9) };
        assert!(check_first(&keyspace, 2, 9, &empty).is_err());
    }
}
