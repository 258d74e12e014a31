//! Salvage of damaged copies of random histories, compared with the undamaged state.

mod history;

use disk::{Disk, OpenMode, SimDisk};
use fastrand::Rng;
use history::{Damage, History, Shape, damage, files, find, flip, state};
use member::boot::dirs::{FIRST_START, LOG, ROLLED_BACK, STORE};
use member::ids::Index;
use member::salvage::{Error, Loss, Salvaged, Source};
use proto::etcdserverpb as pb;

fn salvage(disks: &[SimDisk]) -> Result<Salvaged, Error> {
    let source =
        |(disk, id): (&SimDisk, u64)| Source { name: format!("m{id}"), disk: disk.shared(), is_set_aside: false };
    member::salvage::salvage(&disks.iter().zip(1..).map(source).collect::<Vec<_>>(), &history::disk())
}

#[track_caller]
fn expect_complete(history: &History, disks: &[SimDisk], case: &str) {
    let salvaged = salvage(disks).unwrap();
    assert_eq!((&salvaged.losses[..], salvaged.has_quorum), (&[][..], true), "{case}");
    assert!(state(&salvaged.store) == state(&history.store), "{case}");
}

/// `QUORATE_SALVAGE_SEEDS` sets the number of histories.
#[test]
fn a_result_without_losses_equals_the_undamaged_state() {
    let (mut complete, count) = (0, std::env::var("QUORATE_SALVAGE_SEEDS").map_or(60, |count| count.parse().unwrap()));
    for seed in 0..count {
        let rng = &mut Rng::with_seed(seed);
        let history = History::random(rng, 3);
        let disks = [1, 2, 3].map(|id| history.member(id, Shape::random(rng, id == 3)));
        let most = [1, 3, 12][rng.usize(..3)];
        for (number, disk) in disks.iter().enumerate() {
            for _ in 0..rng.usize(1..=most) {
                let paths = files(disk, if rng.u8(..4) == 0 { LOG } else { STORE });
                if let Some(path) = rng.choice(paths) {
                    damage(disk, &path, Damage::random(rng), rng.f64());
                }
            }
            if number == 0 {
                expect_complete(&history, &disks, &format!("seed {seed}, with an intact majority"));
            }
        }
        let salvaged = salvage(&disks).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let is_equal = state(&salvaged.store) == state(&history.store);
        assert!(is_equal || !salvaged.losses.is_empty(), "seed {seed}: a loss is not reported");
        println!("seed {seed}: {:?}", salvaged.losses);
        complete += u64::from(salvaged.losses.is_empty());
    }
    assert!(complete > count / 2 && complete < count, "{complete} of {count} are complete");
}

#[test]
fn a_single_member_needs_only_one_of_its_logs() {
    let history = History::random(&mut Rng::with_seed(1), 1);
    for dir in [STORE, LOG] {
        for (how, place) in [(Damage::Zeros(4096), 0.4), (Damage::Cut, 0.5), (Damage::Cut, 0.0)] {
            let disk = history.member(1, Shape { releases: false, stops: true, ..Shape::PLAIN });
            damage(&disk, &files(&disk, dir)[0], how, place);
            expect_complete(&history, &[disk], &format!("{dir}: {how:?} at {place}"));
        }
    }
}

#[test]
fn the_two_logs_of_a_member_fill_each_others_holes() {
    let history = History::random(&mut Rng::with_seed(2), 1);
    let disk = history.member(1, Shape { releases: false, batch: 3, ..Shape::PLAIN });
    for (dir, place) in [(STORE, 0.2), (LOG, 0.4), (STORE, 0.6), (LOG, 0.8)] {
        damage(&disk, &files(&disk, dir)[0], Damage::Zeros(100), place);
    }
    expect_complete(&history, &[disk], "");
}

#[test]
fn copies_that_are_damaged_in_adjacent_records_combine() {
    let history = History::of(3, ["first", "second", "third"].map(|value| history::put(value, value, 0)));
    for batch in [100, 1] {
        let disks = [history.member(1, Shape::PLAIN), history.member(2, Shape { batch, ..Shape::PLAIN })];
        flip(&disks[0], STORE, "first", 0);
        flip(&disks[1], STORE, "second", 0);
        expect_complete(&history, &disks, &format!("batches of {batch}"));
    }
}

#[test]
fn copies_of_a_checkpoint_combine() {
    let names = ["alice", "bobby", "carol"];
    let history = History::of(3, names.map(history::add_user));
    let disks = [1, 2, 3].map(|id| history.member(id, Shape { installs_at: Some(1.0), ..Shape::PLAIN }));
    disks.iter().zip(names).for_each(|(disk, name)| flip(disk, STORE, name, 0));
    expect_complete(&history, &disks, "");
}

#[test]
fn a_lost_deletion_of_a_key_or_a_user_is_reported() {
    let (put, delete) = (history::put("doomed", "1", 0), history::delete("doomed", ""));
    let history = History::of(3, [put, delete, history::add_user("alice"), history::delete_user("alice")]);
    let losses = |text| {
        let disks = [1, 2, 3].map(|id| history.member(id, Shape { batch: 1, ..Shape::PLAIN }));
        disks.iter().for_each(|disk| flip(disk, STORE, text, 1));
        salvage(&disks).unwrap().losses
    };
    assert_eq!(losses("doomed"), [Loss::Revisions(3..=3), Loss::Metadata(2)]);
    assert_eq!(losses("alice"), [Loss::Metadata(3)]);
}

#[test]
fn a_deletion_that_one_copy_has_lost_and_the_other_has_compacted_is_reported() {
    let put = |key| history::put(key, "1", 0);
    let requests =
        [put("doomed"), put("first"), put("b"), history::delete("doomed", ""), put("c"), history::compact(6)];
    let history = History::of(3, requests);
    let disks = [history.member(1, Shape::PLAIN), history.member(2, Shape { installs_at: Some(1.0), ..Shape::PLAIN })];
    flip(&disks[0], STORE, "doomed", 1);
    expect_complete(&history, &disks, "the second copy proves that the put is compacted");
    flip(&disks[1], STORE, "first", 0);
    assert_eq!(salvage(&disks).unwrap().losses, ["doomed", "first"].map(|key| Loss::Deletion(key.into())));
}

#[test]
fn entries_above_all_commit_indexes_are_applied_or_reported() {
    let history = History::of(3, [history::put("a", "newest", 0)]);
    let disks = [1, 2].map(|id| history.member(id, Shape { unapplied: 2, releases: false, ..Shape::PLAIN }));
    assert!(find(&disks[0], STORE, "newest").is_empty());
    flip(&disks[0], LOG, "newest", 0);
    expect_complete(&history, &disks, "");
    assert!(!salvage(&disks[1..]).unwrap().has_quorum);
    flip(&disks[1], LOG, "newest", 0);
    assert_eq!(salvage(&disks).unwrap().losses, [Loss::Entries { indexes: Index(4)..=Index(5), revision: 1 }]);
}

#[test]
fn a_cut_log_after_a_crash_is_a_loss() {
    let history = History::of(1, [history::put("a", &"v".repeat(5000), 0)]);
    let disk = history.member(1, Shape { unapplied: 2, releases: false, ..Shape::PLAIN });
    damage(&disk, &files(&disk, LOG)[0], Damage::Cut, 0.5);
    assert_eq!(salvage(&[disk]).unwrap().losses, [Loss::EndOfLog("m1".into())]);
}

#[test]
fn an_older_copy_does_not_prove_the_end_of_a_cut_log() {
    let puts = || [history::put("a", "1", 0), history::put("b", &"v".repeat(5000), 0)];
    let cut = |history: &History, id, place| {
        let disk = history.member(id, Shape { unapplied: 2, releases: false, ..Shape::PLAIN });
        damage(&disk, &files(&disk, LOG)[0], Damage::Cut, place);
        disk
    };
    let history = History::of(1, puts());
    for (place, stops) in [(0.5, false), (0.5, true), (0.0, false), (0.0, true)] {
        let disks = [cut(&history, 1, place), history.member(1, Shape { behind: 2, stops, ..Shape::PLAIN })];
        assert_eq!(salvage(&disks).unwrap().losses, [Loss::EndOfLog("m1".into())], "{place}, {stops}");
    }
    let history = History::of(3, puts());
    let older = |id| history.member(id, Shape { behind: 3, ..Shape::PLAIN });
    assert_eq!(salvage(&[cut(&history, 1, 0.5), older(2), older(3)]).unwrap().losses, [Loss::EndOfLog("m1".into())]);
}

#[test]
fn a_member_that_may_have_lost_its_log_does_not_count_for_a_majority() {
    let history = History::of(3, [history::put("a", "1", 0)]);
    for marker in [FIRST_START, ROLLED_BACK] {
        let disks = [1, 2].map(|id| history.member(id, Shape::PLAIN));
        expect_complete(&history, &disks, marker);
        disks[1].open(marker, OpenMode::Create).unwrap();
        let salvaged = salvage(&disks).unwrap();
        assert_eq!((salvaged.losses, salvaged.has_quorum), (vec![Loss::EndOfLog("m2".into())], false), "{marker}");
    }
}

#[test]
fn diverged_histories_are_refused() {
    let refusal = |requests: [pb::InternalRaftRequest; 2], releases| {
        let disks = requests.map(|request| History::of(3, [request]).member(1, Shape { releases, ..Shape::PLAIN }));
        salvage(&disks).err().expect("a refusal").to_string()
    };
    let puts = || ["1", "2"].map(|value| history::put("a", value, 0));
    assert!(refusal(puts(), true).starts_with("m1 and m2 differ in revision 2:"));
    assert!(refusal(puts(), false).starts_with("m1 and m2 differ in log entry 4:"));
    assert!(refusal(["ann", "bob"].map(history::add_user), true).contains("differ in the leases, users or roles"));
}
