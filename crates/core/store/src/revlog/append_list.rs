//! An append-only list with cheap snapshots.
//!
//! The owner appends, and every view has its own clone. Full chunks stay shared. An append after a clone copies at most
//! one chunk and, once per chunk, the list of chunks.

use std::sync::Arc;

const CHUNK: usize = 64;

/// An append-only list. Cloning takes a snapshot in constant time.
#[derive(Debug)]
pub(crate) struct AppendList<T> {
    full: Arc<Vec<Arc<Vec<T>>>>,
    tail: Arc<Vec<T>>,
}

impl<T> Clone for AppendList<T> {
    fn clone(&self) -> AppendList<T> {
        AppendList { full: self.full.clone(), tail: self.tail.clone() }
    }
}

impl<T: Clone> AppendList<T> {
    pub(crate) fn new() -> AppendList<T> {
        AppendList { full: Arc::default(), tail: Arc::default() }
    }

    /// How many elements there are.
    pub(crate) fn len(&self) -> usize {
        self.full.len() * CHUNK + self.tail.len()
    }

    /// The element at `at`.
    pub(crate) fn get(&self, at: usize) -> &T {
        match self.full.get(at / CHUNK) {
            Some(chunk) => &chunk[at % CHUNK],
            None => &self.tail[at - self.full.len() * CHUNK],
        }
    }

    pub(crate) fn push(&mut self, value: T) {
        let tail = Arc::make_mut(&mut self.tail);
        if tail.capacity() == 0 {
            tail.reserve_exact(CHUNK);
        }
        tail.push(value);
        if tail.len() == CHUNK {
            let chunk = std::mem::take(&mut self.tail);
            Arc::make_mut(&mut self.full).push(chunk);
        }
    }

    /// How many elements from the front satisfy `predicate`, which must hold for a prefix of the list only.
    pub(crate) fn partition_point(&self, mut predicate: impl FnMut(&T) -> bool) -> usize {
        let chunks = self.full.partition_point(|chunk| chunk.last().is_some_and(&mut predicate));
        let within = match self.full.get(chunks) {
            Some(chunk) => chunk.partition_point(predicate),
            None => self.tail.partition_point(predicate),
        };
        chunks * CHUNK + within
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_does_not_see_later_appends() {
        let mut list = AppendList::new();
        let mut snapshots = Vec::new();
        for number in 0..1000usize {
            snapshots.push(list.clone());
            list.push(number * 2);
        }
        for (count, snapshot) in snapshots.iter().enumerate() {
            assert_eq!(snapshot.len(), count);
        }
        assert!((0..1000).all(|at| *list.get(at) == at * 2));
        for value in [0, 1, 2, 127, 128, 129, 1997, 1998, 5000] {
            assert_eq!(list.partition_point(|element| *element < value), value.div_ceil(2).min(1000));
        }
    }
}
