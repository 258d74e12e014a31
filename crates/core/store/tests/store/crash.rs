//! Crashes the store at disk operations throughout a workload and reopens it. It must recover to a batch boundary at or
//! after the last sync, and continue normally.

use crate::support::compare::{assert_same, assert_same_history};
use crate::support::model::Model;
use crate::support::random::random_command;
use crate::support::*;
use disk::{SimDisk, SimFaults};
use store::{Entry, Fault, Index, Settings, Store, Term};

enum Step {
    Apply(Vec<Entry>),
    Sync,
    Sweep(u64),
    Defragment,
    Index,
    /// An image with its index and term.
    Install(Vec<u8>, Index, Term),
}

/// The steps, each with the applied index before and after it, and the model after each entry.
struct Workload {
    settings: Settings,
    steps: Vec<(Index, Step, Index)>,
    models: Vec<Model>,
    operations: u64,
    swept: u64,
    segments: u64,
}

const DIR: &str = "member/revisions";

fn generate(seed: u64, length: u64, settings: Settings) -> Workload {
    let mut rng = Rng::with_seed(seed);
    let disk = SimDisk::new(seed, SimFaults::default());
    let mut store = Store::create(&disk, DIR, settings.clone()).unwrap();
    let mut model = Model::default();
    let mut models = vec![model.clone()];
    let mut steps = Vec::new();
    for _ in 0..length {
        let before = store.applied().0;
        let step = match rng.u64(..13) {
            0 | 1 => Step::Sync,
            12 => Step::Index,
            2 if rng.u64(..4) == 0 => Step::Defragment,
            2 | 3 => Step::Sweep(1 + rng.u64(..60_000)),
            4 if rng.u64(..3) == 0 => {
                let view = store.view();
                model.changes = model.rows();
                Step::Install(image_of(&view), before + 3, view.term())
            }
            _ => {
                let mut entries = Vec::new();
                for at in 0..1 + rng.u64(..12) {
                    let request = random_command(&mut rng, &model);
                    let _ = model.apply(&request);
                    models.push(model.clone());
                    entries.push(entry(before.0 + 1 + at, request));
                }
                Step::Apply(entries)
            }
        };
        run_step(&mut store, &step).unwrap();
        let after = store.applied().0;
        models.resize(after.0 as usize + 1, model.clone());
        models[after.0 as usize] = model.clone();
        steps.push((before, step, after));
    }
    let stats = store.stats();
    let (swept, segments) = (stats.segments_swept, stats.segments);
    Workload { settings, steps, models, operations: disk.operations(), swept, segments }
}

/// Runs a step. Returns the durable index, if the step reports one.
fn run_step(store: &mut Store, step: &Step) -> Result<Option<Index>, Fault> {
    match step {
        Step::Apply(entries) => {
            store.apply(entries, &|_| false)?;
            // Some batches are flushed at once, others together with later ones.
            if store.applied().0.0.is_multiple_of(3) { store.flush().map(|()| None) } else { Ok(None) }
        }
        Step::Sync => store.sync().map(Some),
        Step::Sweep(budget) => store.sweep(*budget).map(|_| None),
        Step::Index => write_index(store).map(|_| None),
        Step::Defragment => {
            store.begin_defragmentation();
            while store.is_defragmenting() {
                store.sweep(60_000)?;
            }
            Ok(None)
        }
        Step::Install(image, index, term) => {
            let conf_state = store.view().conf_state();
            store.install(&image, *index, *term, conf_state).map(|()| Some(*index))
        }
    }
}

struct Resumed {
    /// The last entry that is known to be durable.
    durable: Index,
    has_ended: bool,
}

/// Resumes the workload at the applied index.
fn resume(store: &mut Store, workload: &Workload, mut durable: Index) -> Resumed {
    let applied = store.applied().0;
    let start = workload.steps.iter().position(|(before, ..)| *before >= applied).unwrap_or(workload.steps.len());
    // With short frames a step is several batches, and some of them may have survived.
    let begun = start.checked_sub(1).map(|at| &workload.steps[at]);
    if let Some((before, Step::Apply(entries), after)) = begun.filter(|(_, _, after)| *after > applied) {
        assert!(*before < applied && applied < *after);
        let left = &entries[(applied - *before) as usize..];
        if store.apply(left, &|_| false).is_err() {
            return Resumed { durable, has_ended: false };
        }
    }
    for (before, step, _) in &workload.steps[start..] {
        assert_eq!(*before, store.applied().0);
        match run_step(store, step) {
            Ok(more) => durable = durable.max(more.unwrap_or(Index(0))),
            Err(_) => return Resumed { durable, has_ended: false },
        }
    }
    Resumed { durable, has_ended: true }
}

fn crash_at(workload: &Workload, seed: u64, operation: u64) {
    let faults = SimFaults { power_loss_at: Some(operation), ..SimFaults::default() };
    let disk = SimDisk::new(seed.wrapping_mul(1_000_003) + operation, faults);
    let settings = || workload.settings.clone();
    let (durable, created) = match Store::create(&disk, DIR, settings()) {
        Ok(mut store) => (resume(&mut store, workload, Index(0)).durable, true),
        Err(_) => (Index(0), false),
    };
    // Half of the crashes are power failures, the others only kill the process.
    let disk = if operation.is_multiple_of(2) { disk.restart() } else { disk.restart_process() };
    let mut store = if Store::exists(&disk, DIR).unwrap() {
        Store::open(&disk, DIR, settings()).unwrap()
    } else {
        assert!(!created, "a store that was created exists (operation {operation})");
        Store::create(&disk, DIR, settings()).unwrap()
    };
    let applied = store.applied().0;
    assert!(applied >= durable, "operation {operation}: {durable} was durable, {applied} was recovered");
    let is_at_boundary = workload.steps.iter().any(|(before, _, after)| [*before, *after].contains(&applied));
    assert!(is_at_boundary || workload.settings.frame_bytes < 1_000, "recovery ends at a batch boundary");
    let mut rng = Rng::with_seed(operation);
    let model = &workload.models[applied.0 as usize];
    assert_same(&store.view(), model, &mut rng);
    // Crash again while resuming.
    disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + 1 + operation % 23), ..SimFaults::default() });
    let Resumed { durable: more, has_ended } = resume(&mut store, workload, durable);
    if !has_ended {
        drop(store);
        disk.restart();
        store = Store::open(&disk, DIR, settings()).unwrap();
        assert!(store.applied().0 >= more, "operation {operation}, second crash");
        assert_same(&store.view(), &workload.models[store.applied().0.0 as usize], &mut rng);
        assert!(resume(&mut store, workload, Index(0)).has_ended);
    }
    disk.set_faults(SimFaults::default());
    let model = workload.models.last().unwrap();
    assert_same(&store.view(), model, &mut rng);
    assert_same_history(&store.view(), model, model.compacted.max(1));
    store.flush().unwrap();
    drop(store);
    let store = Store::open(&disk, DIR, settings()).unwrap();
    assert_same(&store.view(), model, &mut rng);
}

fn crash_everywhere(settings: &Settings, seeds: std::ops::Range<u64>) {
    let (mut crashes, mut swept, mut segments) = (0, 0, 0);
    let first = seeds.start;
    for seed in seeds {
        let workload = generate(seed, 120, settings.clone());
        swept += workload.swept;
        segments += workload.segments;
        // These strides keep the test within seconds.
        let stride = if seed == first { 2 } else { 5 };
        for operation in (1..=workload.operations + 1).step_by(stride) {
            crash_at(&workload, seed, operation);
            crashes += 1;
        }
    }
    assert!(crashes > 150 && swept > 3 && segments > 8, "{crashes} crashes, {swept} sweeps, {segments} segments");
}

#[test]
fn no_crash_loses_what_was_synced() {
    crash_everywhere(&settings(), 1..5);
}

#[test]
fn no_crash_loses_what_was_synced_when_entries_fill_several_frames() {
    crash_everywhere(&short_frames(), 5..8);
}

#[test]
fn no_failed_write_or_sync_is_taken_for_a_full_disk() {
    for seed in 0..60 {
        let disk = SimDisk::new(seed, SimFaults::default());
        let mut store = Store::create(&disk, "store", Settings { segment_bytes: 1 << 10, ..settings() }).unwrap();
        disk.set_faults(SimFaults { write_error: 0.03, sync_error: 0.03, ..SimFaults::default() });

        let has_failed = (1..=20).any(|index| {
            let applied = store.apply(&[entry(index, put("key", &"v".repeat(2 << 10)))], &|_| false);
            applied.and_then(|_| store.sync()).is_err()
        });
        assert_eq!(has_failed, disk.stats().write_errors + disk.stats().sync_errors > 0, "seed {seed}");
    }
}
