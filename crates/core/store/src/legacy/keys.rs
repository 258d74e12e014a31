//! Counts the keys in etcd's v2 store, by replaying its requests.
//!
//! The index of that store is not tracked. A comparison of indexes is therefore assumed to succeed in an update and to
//! fail in a deletion, so that no key is missed.

use std::ops::Bound::{Excluded, Unbounded};

use imbl::OrdMap;
use twox_hash::XxHash3_64;

use super::Request;

/// The directory of the keys. The store has others for members and users.
const ROOT: &[u8] = b"/1/";
/// The length of the name of an in-order key.
const IN_ORDER_DIGITS: usize = 20;

/// The v2 keys that the etcd members of a cluster have. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct V2Keys {
    /// The hash of each key's value, by path.
    values: OrdMap<Vec<u8>, u64>,
    /// When keys and directories expire, in nanoseconds since 1970.
    expirations: OrdMap<Vec<u8>, i64>,
    /// Numbers the in-order keys, whose real names are indexes.
    in_order: u64,
}

impl V2Keys {
    /// The number of keys, without directories.
    pub fn count(&self) -> usize {
        self.values.len()
    }

    /// Whether there is a key at or below a path, as clients write it.
    pub fn has_keys_at(&self, path: &[u8]) -> bool {
        let path = [b"/1", path].concat();
        self.values.contains_key(&path) || below(&self.values, &path, b"/").next().is_some()
    }

    /// Sets a key, or a directory if there is no value. An `expiration` of 0 means none.
    pub(crate) fn set(&mut self, path: &[u8], value: Option<&[u8]>, expiration: i64) {
        match value {
            Some(value) => self.values.insert(path.to_vec(), XxHash3_64::oneshot(value)),
            None => self.values.remove(path),
        };
        self.set_expiration(path, expiration);
    }

    fn set_expiration(&mut self, path: &[u8], expiration: i64) {
        match expiration {
            0 => self.expirations.remove(path),
            _ => self.expirations.insert(path.to_vec(), expiration),
        };
    }

    pub(crate) fn apply(&mut self, request: &Request) {
        let Request { path, previous_value, previous_index, must_exist, expiration, .. } = request;
        let value = (!request.is_dir).then_some(&request.value[..]);
        let known = self.values.get(path).copied();
        let matches =
            known.is_some_and(|hash| previous_value.is_empty() || hash == XxHash3_64::oneshot(previous_value));
        let is_conditional = !previous_value.is_empty() || *previous_index > 0;
        match request.method.as_str() {
            "SYNC" => {
                let expired = self.expirations.iter().filter(|(_, at)| **at <= request.time);
                let expired: Vec<Vec<u8>> = expired.map(|(path, _)| path.clone()).collect();
                expired.iter().for_each(|path| self.remove_all(path));
            }
            _ if !path.starts_with(ROOT) && *path != b"/1" => {}
            "POST" => {
                self.in_order += 1;
                self.set(&[path, &b"/\0"[..], &self.in_order.to_be_bytes()].concat(), value, *expiration);
            }
            "PUT" if is_conditional && !matches || *must_exist == Some(false) && known.is_some() => {}
            "PUT" if request.is_refresh || *must_exist == Some(true) && known.is_none() => {
                self.set_expiration(path, *expiration);
            }
            "PUT" if below(&self.values, path, b"/").next().is_none() => self.set(path, value, *expiration),
            "DELETE" if *previous_index > 0 || is_conditional && !matches => {}
            "DELETE" if known.is_none() && is_in_order(path) => {
                let oldest = below(&self.values, &path[..path.len() - IN_ORDER_DIGITS], b"\0").next().cloned();
                self.remove_all(oldest.as_ref().unwrap_or(path));
            }
            "DELETE" if known.is_some() || request.is_recursive => self.remove_all(path),
            _ => {}
        }
    }

    fn remove_all(&mut self, path: &[u8]) {
        let inside = below(&self.values, path, b"/").chain(below(&self.expirations, path, b"/"));
        for path in inside.cloned().chain([path.to_vec()]).collect::<Vec<_>>() {
            self.values.remove(&path);
            self.expirations.remove(&path);
        }
    }
}

/// The paths that begin with `path` and `separator`.
fn below<'a, V>(
    map: &'a OrdMap<Vec<u8>, V>,
    path: &[u8],
    separator: &[u8],
) -> impl Iterator<Item = &'a Vec<u8>> + use<'a, V> {
    let prefix = [path, separator].concat();
    let after = map.range((Excluded(prefix.clone()), Unbounded));
    after.map(|(path, _)| path).take_while(move |path| path.starts_with(&prefix))
}

fn is_in_order(path: &[u8]) -> bool {
    let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    name.len() == IN_ORDER_DIGITS && name.iter().all(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: &str, path: &str) -> Request {
        Request { method: method.into(), path: path.into(), value: "v".into(), ..Request::default() }
    }

    #[test]
    fn the_count_follows_the_requests() {
        let (put, delete) = (|path| request("PUT", path), |path| request("DELETE", path));
        let steps = [
            (put("/2/users/root"), 0),
            (put("/1/a"), 1),
            (put("/1/a"), 1),
            (Request { is_dir: true, ..put("/1/d") }, 1),
            (put("/1/d/x"), 2),
            (put("/1/d/_hidden"), 3),
            (put("/1/d"), 3),
            (Request { must_exist: Some(true), ..put("/1/missing") }, 3),
            (Request { previous_index: 7, ..put("/1/missing") }, 3),
            (Request { previous_value: "other".into(), ..delete("/1/a") }, 3),
            (Request { previous_index: 7, ..delete("/1/a") }, 3),
            (Request { previous_value: "v".into(), ..delete("/1/a") }, 2),
            (delete("/1/d"), 2),
            (put("/1/dd"), 3),
            (Request { is_recursive: true, ..delete("/1/d") }, 1),
            (request("POST", "/1/queue"), 2),
            (request("POST", "/1/queue"), 3),
            (delete("/1/queue/00000000000000000042"), 2),
            (Request { expiration: 10, ..put("/1/lock") }, 3),
            (Request { expiration: 30, is_refresh: true, must_exist: Some(true), ..put("/1/lock") }, 3),
            (Request { expiration: 20, is_dir: true, must_exist: Some(true), ..put("/1/queue") }, 3),
            (Request { time: 20, ..request("SYNC", "") }, 2),
            (Request { time: 30, ..request("SYNC", "") }, 1),
        ];
        let mut keys = V2Keys::default();
        for (request, count) in steps {
            keys.apply(&request);
            assert_eq!(keys.count(), count, "after {request:?}");
        }
    }
}
