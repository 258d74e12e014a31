//! The regions in which an undo looks for the txns of a run. Revisions select the keys, so a region may be wide.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_client::{Client, Code};

use crate::change::Scope;
use crate::error::Result;
use crate::record::Line;
use crate::region::Region;

/// Where and when a run begins.
#[derive(Default)]
pub struct Reach {
    /// They cover all keys of the run, in their order.
    pub regions: Vec<Region>,
    /// The id of the cluster.
    pub cluster: u64,
    /// A revision before the first txn.
    pub revision: i64,
}

impl Reach {
    /// Finds the fewest regions that the user may read.
    pub async fn of(client: &Client, keys: impl Iterator<Item = Bytes> + Clone) -> Result<Reach> {
        let mut reach = Reach::default();
        let mut pending = groups(keys.clone(), 0);
        while let Some(region) = pending.pop() {
            match client.range(region.count(0)).await {
                Err(error) if error.code() == Some(Code::PermissionDenied) && region.scope == Scope::Prefix => {
                    let within = keys.clone().filter(|key| key.starts_with(&region.name));
                    pending.extend(groups(within, region.name.len() + 1));
                }
                response => {
                    let header = response?.header.unwrap_or_default();
                    reach.cluster = header.cluster_id;
                    reach.revision = header.revision;
                    reach.regions.push(region);
                }
            }
        }

        reach.regions.reverse();
        Ok(reach)
    }

    /// The first lines of the record.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        let begin = Line::Begin { cluster: self.cluster, revision: self.revision };
        std::iter::once(begin).chain(self.regions.iter().cloned().map(Line::Region))
    }
}

/// Groups keys by their first `length` bytes. Each group has the beginning that its keys share.
fn groups(keys: impl Iterator<Item = Bytes>, length: usize) -> Vec<Region> {
    let mut groups = BTreeMap::<Bytes, Region>::new();
    for key in keys {
        let widen = |group: &mut Region| {
            group.name.truncate(group.name.iter().zip(&key).take_while(|(a, b)| a == b).count());
            group.scope = Scope::Prefix;
        };
        let first = Region { name: key.clone(), scope: Scope::Key };
        groups.entry(key.slice(..length.min(key.len()))).and_modify(widen).or_insert(first);
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_the_beginning_that_its_keys_share() {
        let of = |keys: &'static str, length| {
            let groups = groups(keys.split(' ').map(Bytes::from), length);
            let star = |group: &Region| if group.scope == Scope::Key { "" } else { "*" };
            groups.iter().map(|group| format!("{}{} ", group.name.escape_ascii(), star(group))).collect::<String>()
        };
        assert_eq!(of("/a/b", 0), "/a/b ");
        assert_eq!(of("/ /a/b/1 /a/b/2 /c/d", 0), "/* ");
        assert_eq!(of("/ /a/b/1 /a/b/2 /c/d", 2), "/ /a/b/* /c/d ");
    }
}
