//! Imports the database of an etcd member as the store of the same member.

use std::sync::Arc;

use bolt::ReadAt;

use crate::fault::Fault;
use crate::ids::Term;
use crate::roster::Roster;
use crate::snapshot::{Metadata, Reader, chain, state};
use crate::store::Store;

impl Store {
    /// Replaces all state with the database of a stopped etcd member. Durable when this returns. `roster` and the
    /// `term` of the last applied entry replace those of the database, which can be stale.
    ///
    /// # Errors
    /// [`Fault::Image`] if the image is invalid. The store is then unchanged.
    pub fn import(&mut self, image: &dyn ReadAt, roster: Roster, term: Term) -> Result<(), Fault> {
        self.replace(Reader::open(image)?, |metadata, sum| {
            let index = metadata.applied;
            let state = state(Metadata { roster: Arc::new(roster), ..metadata }, index, term, None, &[]);
            let chain = chain(&state, sum, &[])?;
            Ok((state, chain))
        })
    }
}
