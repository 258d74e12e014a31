//! The term of each log position, run-length encoded because terms rarely change.

use crate::ids::{Index, Term};

/// Runs of equal terms, starting at the position before the first entry.
#[derive(Clone, Debug)]
pub(super) struct Terms {
    /// (first index of the run, term), ascending; never empty.
    runs: Vec<(Index, Term)>,
    last: Index,
}

impl Terms {
    /// Starts with the single position `index` in `term`.
    pub fn from(index: Index, term: Term) -> Terms {
        Terms { runs: vec![(index, term)], last: index }
    }

    /// The highest position.
    pub fn last(&self) -> Index {
        self.last
    }

    /// The highest position and its term.
    pub fn end(&self) -> (Index, Term) {
        (self.last, self.runs.last().expect("there is always a run").1)
    }

    /// Adds the position after the last.
    pub fn push(&mut self, index: Index, term: Term) {
        assert_eq!(index, self.last + 1, "entries are contiguous");
        let (_, newest) = self.end();
        assert!(term >= newest, "terms never decrease within a log: {newest} then {term} at {index}");
        if term != newest {
            self.runs.push((index, term));
        }
        self.last = index;
    }

    /// Removes `index` and all later positions.
    pub fn truncate(&mut self, index: Index) {
        assert!(index > self.runs[0].0, "cannot cut at {index}, before the first known position {}", self.runs[0].0);
        while self.runs.last().is_some_and(|run| run.0 >= index) {
            self.runs.pop();
        }
        assert!(!self.runs.is_empty(), "the position before the first entry stays");
        self.last = index - 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_restores_the_previous_term() {
        let mut terms = Terms::from(Index(10), Term(2));
        for (index, term) in [(11, 2), (12, 3), (13, 3), (14, 7)] {
            terms.push(Index(index), Term(term));
        }
        assert_eq!(terms.end(), (Index(14), Term(7)));
        terms.truncate(Index(14));
        assert_eq!(terms.end(), (Index(13), Term(3)));
        terms.truncate(Index(12));
        assert_eq!(terms.end(), (Index(11), Term(2)));
        terms.truncate(Index(11));
        assert_eq!(terms.end(), (Index(10), Term(2)));
    }
}
