//! Applies random commands to the store and to a simple model. All responses, events and reads must match, before and
//! after a restart.

use crate::support::compare::{assert_same, assert_same_history};
use crate::support::model::Model;
use crate::support::random::random_command;
use crate::support::*;
use store::{Settings, Store};

/// Returns the number of swept segments and the peak number of segments.
fn run_seed(seed: u64, steps: u64, settings: &Settings) -> (u64, u64) {
    let mut rng = Rng::new(seed);
    let disk = disk();
    let mut store = Store::create(disk.clone(), "revisions", settings.clone()).unwrap();
    let mut model = Model::default();
    let mut kept = Vec::new();
    let (mut swept, mut segments) = (0, 0);
    for step in 0..steps {
        let bound = if rng.one_in(4) { 20 } else { 3 };
        let count = 1 + rng.below(bound);
        let mut requests = Vec::new();
        let mut expected = Vec::new();
        let before = model.changes.len();
        for _ in 0..count {
            let request = random_command(&mut rng, &model);
            expected.push(model.apply(&request));
            requests.push(request);
        }
        let applied = apply_all(&mut store, requests.clone());
        for ((outcome, expected), request) in applied.outcomes.iter().zip(&expected).zip(&requests) {
            assert_eq!(&outcome.1, expected, "seed {seed} step {step} {request:?}");
        }
        let events: Vec<_> = applied
            .events
            .iter()
            .flat_map(|events| events.events.iter().map(|event| (events.revision, event.sub, event.key.clone())))
            .collect();
        let changes: Vec<_> =
            model.changes[before..].iter().map(|(main, sub, key, _)| (*main, *sub, key.clone())).collect();
        assert_eq!(events, changes);
        segments = segments.max(store.stats().segments);
        let view = store.view();
        if step % 7 == 0 {
            assert_same(&view, &model, &mut rng);
            assert_same_history(&view, &model, model.compacted.max(1));
        }
        if rng.one_in(20) {
            kept.push((view, model.clone()));
        }
        if rng.one_in(5) {
            store.flush().unwrap();
        }
        if rng.one_in(10) {
            store.sweep(1 + rng.below(50_000)).unwrap();
        }
        if rng.one_in(60) {
            // Replace the store with a snapshot of its current state.
            let view = store.view();
            let image = image_of(&view);
            let hash = view.hash_kv(0).unwrap();
            store.install(&image[..], view.applied() + 5, view.term(), view.conf_state()).unwrap();
            assert_eq!(store.applied(), (view.applied() + 5, view.term()));
            assert_eq!(store.view().hash_kv(0).unwrap(), hash);
            assert_same(&view, &model, &mut rng);
            // An image keeps no history below the compacted revision, and the model forgets it too.
            model.changes = model.rows();
        }
        if rng.one_in(40) {
            store.sync().unwrap();
            swept += store.stats().segments_swept;
            drop(store);
            store = Store::open(disk.clone(), "revisions", settings.clone()).unwrap();
            assert_same(&store.view(), &model, &mut rng);
            assert_same_history(&store.view(), &model, model.compacted.max(1));
        }
    }
    swept += store.stats().segments_swept;
    // Old views still return their original content.
    for (view, model) in &kept {
        assert_same(view, model, &mut rng);
        assert_same_history(view, model, model.compacted.max(1));
    }
    (swept, segments)
}

fn run_seeds(settings: &Settings) {
    let (mut swept, mut segments) = (0, 0);
    for seed in 0..8 {
        let (more, most) = run_seed(seed, 250, settings);
        swept += more;
        segments = segments.max(most);
    }
    assert!(swept > 10 && segments > 3, "the workloads covered only {swept} sweeps and {segments} segments");
}

#[test]
fn the_store_matches_the_model() {
    run_seeds(&settings());
}

#[test]
fn the_store_matches_the_model_when_entries_fill_several_frames() {
    run_seeds(&short_frames());
}
