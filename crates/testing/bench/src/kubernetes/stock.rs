//! The objects of one resource that one API server writes, and the choice of the next one. It does no I/O.

use super::model::{API_SERVERS, Resource, Step, Write};

/// The objects are in the order of their creation. Their numbers are congruent to the API server's.
pub struct Stock {
    pub resource: Resource,
    pub server: usize,
    /// The `mod_revision` of each object, or `None` while a request for it is in flight.
    revisions: Vec<Option<i64>>,
    /// The objects before this one are deleted.
    first: usize,
    /// The steps that were taken.
    steps: usize,
}

impl Stock {
    pub fn new(resource: Resource, server: usize) -> Self {
        Self { resource, server, revisions: Vec::new(), first: 0, steps: 0 }
    }

    /// The number of objects that exist.
    pub fn len(&self) -> usize {
        self.revisions.len() - self.first
    }

    /// Adds an object that is about to be created.
    pub fn add(&mut self) -> Write {
        self.revisions.push(None);
        Write { number: (self.revisions.len() - 1) * API_SERVERS + self.server, previous: 0 }
    }

    /// Takes the next step, unless its object has a request in flight. `per_second` is the rate of cycles. A resource
    /// that updates or deletes must have an object.
    pub fn take(&mut self, per_second: usize) -> Option<(Step, Write)> {
        let cycle = self.resource.cycle();
        let step = cycle[self.steps % cycle.len()];
        let last = self.revisions.len().saturating_sub(1);
        let index = match step {
            Step::Create => None,
            Step::Renew => Some(self.steps % self.revisions.len()),
            Step::Update(seconds) => Some(last.saturating_sub(seconds * per_second).max(self.first)),
            Step::Get => Some(last.min(self.first + per_second)),
            Step::Delete => Some(self.first),
        };
        let write = match index {
            Some(index) => Write { number: index * API_SERVERS + self.server, previous: self.revisions[index].take()? },
            None => self.add(),
        };
        self.first += usize::from(step == Step::Delete);
        self.steps += 1;
        Some((step, write))
    }

    /// Records the revision of an object when its request is answered.
    pub fn release(&mut self, number: usize, revision: i64) {
        self.revisions[number / API_SERVERS] = Some(revision);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stock(resource: Resource, objects: usize) -> Stock {
        let mut stock = Stock::new(resource, 1);
        for _ in 0..objects {
            let number = stock.add().number;
            stock.release(number, 2);
        }
        stock
    }

    #[test]
    fn a_lease_waits_for_its_previous_update() {
        let mut leases = stock(Resource::Leases, 2);
        let renew = |number, previous| Some((Step::Renew, Write { number, previous }));
        assert_eq!([(); 3].map(|()| leases.take(1)), [renew(1, 2), renew(4, 2), None]);
        leases.release(1, 9);
        assert_eq!(leases.take(1), renew(1, 9));
    }

    #[test]
    fn each_pod_passes_through_the_whole_cycle() {
        let (mut pods, mut steps) = (stock(Resource::Pods, 10), Vec::new());
        for revision in 3..3 + 6 * 20 {
            let (step, write) = pods.take(2).unwrap();
            pods.release(write.number, revision);
            steps.extend((write.number == 31).then_some(step));
        }
        assert_eq!(steps, Resource::Pods.cycle());
        assert_eq!(pods.len(), 10);
    }
}
