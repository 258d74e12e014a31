//! Identifies the data with which a history begins. Two backups can have the same revision and different keys.

use crate::chain;
use crate::fault::Fault;
use crate::lineage::Lineage;
use crate::read_context::ReadContext;
use crate::records::Survivors;
use crate::revlog::log::Log;
use crate::state::State;

/// The lineage at the position of `state`, whose own was stored or sent with an earlier state.
pub(super) fn lineage_of(state: &State, log: &Log) -> Result<Lineage, Fault> {
    let lineage = state.lineage.at(state.applied, state.term, state.revision);
    if !lineage.lacks_data_hash() {
        return Ok(lineage);
    }
    // One backup must have one hash, whichever program has restored it. So compacted records and TTLs do not count.
    let keys = Survivors::new(&ReadContext::new(state, log)).sum()?;
    let leases = state.leases.iter().map(|(id, _)| chain::lease(id, 0, 0));
    let others = [state.auth.chain_hash(), chain::alarms(&state.alarms)];
    Ok(lineage.with_data_hash(leases.chain(others).fold(keys, u64::wrapping_add)))
}
