//! Executes the effects of a simulated member's store driver in order. Mutants alter them first.

use super::job::{Done, Job, request_id};
use super::{Member, mutations};
use crate::check::guarantee;
use crate::mutant::Mutant;
use crate::time::Micros;
use disk::SimDisk;
use member::core::{Apply, Input};
use member::store_driver::{Effect, Publisher, publish};
use member::{Fault, boot, limits};
use store::{AppliedEvents, ClusterChange, EventKind, Refusal, Reply, View};

/// The interval at which staged frames are written.
const FLUSH_EVERY: Micros = limits::FLUSH_INTERVAL_MS * 1_000;

/// How much a step of a sweep reads before other jobs run.
const SWEEP_START_BYTES: u64 = 1 << 10;

/// How much one step of a scrub reads.
const SCRUB_BYTES: u64 = 2 << 10;

impl Member {
    /// Whether a sync waits for the disk.
    pub fn has_syncs(&self) -> bool {
        !self.syncs.is_empty()
    }

    /// Performs the oldest pending sync and queues its completion for Store.
    pub fn work_sync(&mut self) -> Result<(), Fault> {
        let Some(sync) = self.syncs.pop_front() else { return Ok(()) };
        if !self.has_mutant(Mutant::SkipsStoreSync) {
            sync.0.sync().map_err(|source| store::Fault::disk(boot::dirs::STORE, source))?;
        }
        self.store_jobs.push_back(Job::Synced(sync));
        Ok(())
    }

    /// Finishes the pending step of a sweep and another one, and begins the next.
    fn sweep(&mut self) -> Result<(), Fault> {
        for _ in 0..2 {
            if let Some(mut step) = self.sweep.take() {
                step.run(limits::SWEEP_BYTES);
                if let Some(view) = self.store.finish_sweep(step, &self.published)? {
                    self.show_to_readers(view);
                }
            }
            self.sweep = Some(self.store.store_mut().begin_sweep()?);
        }
        // Later entries and snapshots then meet a step that has results, and a rewrite that has a file.
        let step = self.sweep.as_mut().expect("a step has begun");
        step.run(SWEEP_START_BYTES);
        step.take_fault().map_or(Ok(()), |fault| Err(fault.into()))
    }

    /// Runs one job of Store. [`Member::next_effect`] returns its effects.
    pub fn work_store(&mut self) -> Result<Done, Fault> {
        let mut done = Done::default();
        match self.store_jobs.pop_front() {
            None => {}
            Some(Job::Synced(sync)) => self.store.synced(&sync),
            Some(Job::Apply(Apply::Entries(mut entries))) => {
                self.batches += 1;
                self.tamper(&mut entries);
                self.tamper_with_auth(&mut entries);
                if self.corrupts_next {
                    self.corrupts_next = !entries.iter_mut().any(mutations::flip_bit);
                }
                self.store.apply(
                    &entries,
                    |_| true,
                    |applied, _| {
                        done.links.clone_from(&applied.links);
                        assert!(
                            applied.roster.iter().all(|change| !matches!(change.change, ClusterChange::Downgrade)),
                            "no client asks for a downgrade"
                        );
                    },
                )?;
                done.requests =
                    entries.iter().filter_map(|entry| Some((request_id(&entry.data)?, entry.index))).collect();
                self.repropose(&entries);
            }
            Some(Job::Apply(Apply::Restore(meta))) => {
                match boot::install(&self.disk, self.store.store_mut(), &meta) {
                    Ok(()) => {
                        self.store.replaced(meta.index);
                        done.links.push((meta.index, self.store.store().view().link()));
                    }
                    // Retry the installation later.
                    Err(fault) if fault.is_full() => self.store_jobs.push_front(Job::Apply(Apply::Restore(meta))),
                    Err(fault) => return Err(fault),
                }
            }
        }
        Ok(done)
    }

    /// Returns the next effect of the last job, after any mutation.
    pub fn next_effect(&mut self) -> Result<Option<Effect>, Fault> {
        let Some(mut effect) = self.next_reordered()? else { return Ok(None) };
        match &mut effect {
            Effect::Publish(_, events) => self.mutate_events(events),
            Effect::Answer(outcomes) if self.has_mutant(Mutant::RevokeReportsNotFound) => {
                let ended = |reply: &Reply| matches!(reply, Reply::LeaseRevoke(_));
                outcomes
                    .iter_mut()
                    .filter(|(_, outcome)| outcome.as_ref().is_ok_and(ended))
                    .for_each(|(_, outcome)| *outcome = Err(Refusal::LeaseNotFound));
            }
            Effect::Applied(applied) if self.has_mutant(Mutant::SkipsConfChanges) && self.is_even() => {
                applied.changes.clear();
            }
            Effect::Sync(sync) if self.has_mutant(Mutant::ReportsDurableEarly) => effect = Effect::Durable(sync.1),
            _ => {}
        }
        Ok(Some(effect))
    }

    /// Returns the driver's next effect. Some mutants swap it with the one that follows.
    fn next_reordered(&mut self) -> Result<Option<Effect>, Fault> {
        if let Some(effect) = self.swapped.take() {
            return Ok(Some(effect));
        }
        let effect = self.store.next_effect()?;
        match (self.tuning.mutant, &effect) {
            (Some(Mutant::RespondsBeforePublish), Some(Effect::Publish(..)))
            | (Some(Mutant::PublishesBeforeTokens), Some(Effect::Auth(_)))
            | (Some(Mutant::RespondsBeforeLeases), Some(Effect::Leases(_)))
            | (Some(Mutant::AppliedBeforeResponses), Some(Effect::Answer(_))) => {
                self.swapped = effect;
                self.store.next_effect()
            }
            _ => Ok(effect),
        }
    }

    /// Executes an effect. The world sends the responses and records the changes of tokens.
    pub fn execute(&mut self, effect: Effect, now: Micros) -> Result<(), Fault> {
        match effect {
            Effect::Publish(view, events) => publish(self, view, Some(events))?,
            Effect::Replace(view) if self.has_mutant(Mutant::RestoreUnpublished) => self.notify_hub(&view, None)?,
            Effect::Replace(view) => publish(self, view, None)?,
            Effect::Leases(changes) if self.has_mutant(Mutant::NotifiesLeasesLate) => {
                let before = std::mem::replace(&mut self.withheld_leases, changes);
                before.into_iter().for_each(|change| self.leases.changed(change, now));
            }
            Effect::Leases(changes) => changes.into_iter().for_each(|change| self.leases.changed(change, now)),
            Effect::ReplaceLeases(view) => self.leases.reset(&view, now),
            Effect::Applied(applied) => self.core.step(Input::Applied(applied)),
            Effect::Durable(index) => self.core.step(Input::Synced(index)),
            Effect::Sync(sync) => {
                self.syncs.push_back(sync);
                self.sweep()?;
            }
            // Nothing here waits for changes of the members or alarms.
            Effect::Notify | Effect::Answer(_) | Effect::Auth(_) => {}
        }
        Ok(())
    }

    /// Passes a View to Hub. A quarter of the Views go without events, which simulates an overflow of Hub's queue.
    fn send_events(&mut self, view: View, events: &AppliedEvents) -> Result<(), Fault> {
        if view.applied().0 / 16 % 4 == 3 {
            self.hub.refresh(view);
        } else {
            self.hub.publish(view, events)?;
        }
        Ok(())
    }

    /// Finishes a job after all its effects were executed.
    pub fn end_store_job(&mut self, now: Micros) -> Result<(), Fault> {
        self.flush_if_due(now)?;
        // A frame for each job, so that faults and changes of the log fall between the frames.
        self.index.take_if(|index| !matches!(index.step(), Ok(false)));
        if self.store_jobs.is_empty() && self.core.has_unsent_commits() {
            self.core.step(Input::SendCommits);
        }
        Ok(())
    }

    /// Writes the staged frames if the flush interval has passed. Then starts an index file, or continues the scrub.
    pub fn flush_if_due(&mut self, now: Micros) -> Result<(), Fault> {
        if now >= self.flushed + FLUSH_EVERY {
            self.flushed = now;
            self.store.store_mut().flush()?;
            match self.store.store_mut().begin_index()? {
                Some(index) => self.index = Some(index),
                None => self.step_scrub()?,
            }
        }
        Ok(())
    }

    /// Scrubs one segment after the other, without a pause.
    fn step_scrub(&mut self) -> Result<(), Fault> {
        if self.scrub.as_mut().map(|scrub| scrub.step(&self.disk, SCRUB_BYTES)).transpose()?.flatten().is_none() {
            self.scrub = self.published.scrub(self.scrub.as_ref());
        }
        Ok(())
    }

    /// Scrubs all sealed segments, and returns whether they are intact. Damage removes the index file on `disk`.
    pub fn scrub_all(&self, disk: &SimDisk) -> bool {
        let (view, mut last) = (self.current_view(), None);
        while let Some(scrub) = view.scrub(last.as_ref()) {
            if last.insert(scrub).step(disk, u64::MAX).is_err() {
                return false;
            }
        }
        true
    }

    fn mutate_events(&self, events: &mut AppliedEvents) {
        if self.has_mutant(Mutant::DropsEvents) {
            events.retain(|change| change.revision % 20 != 0);
        }
        if self.has_mutant(Mutant::DropsDeletions) {
            let deletes = |events: &store::Events| events.events.iter().all(|event| event.kind == EventKind::Delete);
            events.retain(|events| events.revision % 4 != 0 || !deletes(events));
        }
        if self.has_mutant(Mutant::SwapsEvents) {
            events.reverse();
        }
    }
}

impl Publisher for Member {
    type Error = Fault;

    fn notify_hub(&mut self, view: &View, events: Option<AppliedEvents>) -> Result<(), Fault> {
        self.hub_notified = view.applied();
        match events {
            Some(events) if self.has_mutant(Mutant::NotifiesHubLate) => {
                if let Some((view, events)) = self.withheld_view.replace((view.clone(), events)) {
                    self.send_events(view, &events)?;
                }
            }
            Some(events) => self.send_events(view.clone(), &events)?,
            None if self.has_mutant(Mutant::SkipsRestoreNotification) => self.hub.publish(view.clone(), &[])?,
            None => self.hub.replaced(view.clone()),
        }
        Ok(())
    }

    fn show_to_readers(&mut self, view: View) {
        let index = view.applied();
        guarantee(index == self.hub_notified, format_args!("readers see the View at {index} before Hub is notified"));
        let before = std::mem::replace(&mut self.before, view.clone());
        self.published = if self.has_mutant(Mutant::PublishesLate) { before } else { view };
    }
}
