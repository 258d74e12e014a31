//! Archivers with their own clocks at one location, which is a catalog in memory.

use std::collections::BTreeMap;

use fastrand::Rng;
use store::Lineage;

use super::*;
use crate::catalog::Span;
use crate::examples::HOUR;
use crate::name::{Chunk, Label, Manifest, Name, Part};
use crate::prune::Plan;

const YEAR: i64 = 365 * 24 * HOUR;

fn hours(count: u64) -> Option<Retain> {
    Some(Retain::For(Duration::from_secs(count * 3600)))
}

/// All clusters have the id 1. Each has one revision for each hour since the beginning.
#[derive(Default)]
struct Site {
    catalog: Catalog,
    hour: i64,
    /// The cluster of each timeline.
    owners: BTreeMap<TimelineId, u64>,
    /// Without a lineage, only digests prove anything.
    is_etcd: bool,
    has_digests: bool,
    /// Earlier revisions have no digest.
    compacted: i64,
    is_ambiguous: bool,
}

struct Archiver {
    id: TimelineId,
    cluster: u64,
    given: Option<Retain>,
    /// The error of its clock.
    offset: i64,
    record: Record,
    chunks: i64,
    longer: Option<String>,
}

impl Site {
    fn start(&mut self, cluster: u64, given: Option<Retain>, offset: i64) -> Archiver {
        let id = TimelineId { cluster: 1, name: format!("{:020}-{}", self.time(offset).0, self.owners.len()) };
        self.owners.insert(id.clone(), cluster);
        let lineage = self.lineage(cluster).map(|it| it.to_string()).unwrap_or_default();
        let record = Record { heartbeat: HOUR as u64, lineage, ..Record::default() };
        let mut archiver = Archiver { id, cluster, given, offset, record, chunks: 0, longer: None };
        self.review(&mut archiver);
        archiver
    }

    fn time(&self, offset: i64) -> Time {
        Time(50 * YEAR + self.hour * HOUR + offset)
    }

    fn lineage(&self, cluster: u64) -> Option<Lineage> {
        let text = format!("{:x}.2.{:x},1.{cluster},5.2.1.{cluster}", self.hour + 5, self.hour + 1);
        (!self.is_etcd).then(|| text.parse().unwrap())
    }

    /// Each archiver stores a chunk every hour, and a snapshot every fourth.
    fn run(&mut self, hours: i64, archivers: &mut [&mut Archiver]) {
        for _ in 0..hours {
            self.hour += 1;
            for archiver in archivers.iter_mut() {
                let (sequence, time, revision) = (archiver.chunks, self.time(archiver.offset), self.hour);
                let chunk = Label::Chunk(Chunk { sequence, revision, arrived: time, confirmed: time });
                let manifest = Label::Manifest(Manifest { sequence, time, oldest: revision, revision, parts: 1 });
                let labels = [chunk, Label::Part(Part { sequence, time, index: 0 }), manifest];
                for label in labels.into_iter().take(if sequence % 4 == 0 { 3 } else { 1 }) {
                    self.catalog.add(Name::of(&archiver.id, label, false, b""), 1);
                }
                archiver.chunks += 1;
                self.review(archiver);
            }
        }
    }

    fn review(&mut self, archiver: &mut Archiver) {
        let (lineage, now) = (self.lineage(archiver.cluster), self.time(archiver.offset));
        let proof = &|timeline: &Timeline| match timeline.leads_to(lineage.as_ref()) {
            true => Proof::AllWrites,
            false if !self.has_digests || timeline.last_revision() < self.compacted => Proof::Missing,
            false if self.owners[&timeline.id] == archiver.cluster => Proof::LastState,
            false => Proof::Missing,
        };
        let observer =
            Observer { id: &archiver.id, now, given: archiver.given, proof, is_ambiguous: self.is_ambiguous };
        // As at a real location, the records of included timelines are not read.
        let (mut read, mut later) = (self.catalog.clone(), Vec::<&Timeline>::new());
        for timeline in read.timelines.values_mut().rev() {
            if later.iter().any(|it| it.includes(timeline)) {
                timeline.record = None;
            }
            later.push(timeline);
        }
        let expiry = observer.review(&mut read, &mut archiver.record);
        self.catalog.assume(&archiver.id, now, &archiver.record);
        archiver.longer = observer.longer(&read, &archiver.record).map(|it| it.id.name.clone());
        self.remove(&expiry);
    }

    fn prune(&mut self, id: Option<&str>, retain: Option<Retain>) {
        let plan = Plan::of(self.catalog.clone(), id, retain, self.time(0)).unwrap();
        self.remove(&plan.expiry);
        plan.limits.into_iter().for_each(|name| self.catalog.add(name, 0));
    }

    fn remove(&mut self, expiry: &Expiry) {
        self.catalog.timelines.retain(|id, _| expiry.0.get(id) != Some(&Expired::All));
        let names = self.catalog.timelines.values().flat_map(Timeline::objects).map(|(name, _)| name);
        for name in names.filter(|name| expiry.covers(name)).collect::<Vec<_>>() {
            self.catalog.remove(&name);
        }
        assert_eq!(self.catalog.problems(), [""; 0]);
    }

    fn stop(&mut self, archiver: Archiver) {
        self.catalog.assume(&archiver.id, self.time(archiver.offset), &Record { heartbeat: 0, ..archiver.record });
    }

    /// Runs one archiver for some hours, and stops it.
    fn session(&mut self, cluster: u64, given: Option<Retain>, offset: i64, hours: i64) {
        let mut archiver = self.start(cluster, given, offset);
        self.run(hours, &mut [&mut archiver]);
        self.stop(archiver);
    }

    fn spans(&self, cluster: u64) -> impl Iterator<Item = Span<'_>> {
        self.catalog.spans().filter(move |span| self.owners[&span.timeline.id] == cluster)
    }

    /// The first hour that can be restored.
    fn oldest(&self, cluster: u64) -> i64 {
        self.spans(cluster).map(|span| span.snapshot().revision).min().unwrap()
    }
}

#[test]
fn no_state_is_removed_that_its_owner_keeps() {
    for seed in 0..80 {
        let mut random = Rng::with_seed(seed);
        let mut site = Site { is_etcd: seed % 4 == 0 || seed >= 60, has_digests: seed >= 60, ..Site::default() };
        // For each cluster its archiver, the last flag that was given, and the hours that this flag covers.
        let mut clusters = [1, 2].map(|id| (id, None::<Archiver>, Retain::DEFAULT, Vec::<i64>::new()));
        for _ in 0..80 {
            let (id, archiver, wanted, _) = &mut clusters[random.usize(..2)];
            match (archiver.take(), random.u8(..8)) {
                (Some(stopped), 0 | 1) => site.stop(stopped),
                (Some(_killed), 2) => {}
                (Some(running), _) => *archiver = Some(running),
                (None, _) => {
                    let given =
                        random.choice([None, None, hours(2), hours(9), hours(30), Some(Retain::Forever)]).unwrap();
                    *wanted = given.unwrap_or(*wanted);
                    *archiver = Some(site.start(*id, given, random.choice([0, 0, 0, YEAR, -YEAR, 5 * HOUR]).unwrap()));
                }
            }
            site.run(1, &mut clusters.iter_mut().filter_map(|it| it.1.as_mut()).collect::<Vec<_>>());
            for (id, archiver, wanted, covered) in &mut clusters {
                covered.extend(archiver.is_some().then_some(site.hour));
                let (newest, period) =
                    (covered.last().copied(), wanted.period().map_or(i64::MAX, |it| it.as_secs() as i64 / 3600));
                covered.retain(|hour| site.hour - hour <= period || Some(*hour) == newest);
                let spans: Vec<_> = site.spans(*id).collect();
                let lost = covered.iter().find(|hour| !spans.iter().any(|span| span.reaches(**hour)));
                assert_eq!(lost, None, "seed {seed}, cluster {id}, hour {}", site.hour);
            }
        }
    }
}

#[test]
fn ages_add_up_across_restarts_whatever_the_clocks_say() {
    let mut site = Site::default();
    for (number, offset) in [0, YEAR, 0, -YEAR, 0, 0, YEAR, 0].into_iter().enumerate() {
        site.session(1, hours(10).filter(|_| number == 0), offset, 3);
    }
    assert_eq!((site.hour, site.oldest(1), site.catalog.heads().len()), (24, 13, 1));
}

#[test]
fn the_state_before_a_long_outage_stays_for_a_whole_window() {
    let mut site = Site::default();
    site.session(1, hours(10), 0, 9);
    site.run(100, &mut []);
    site.session(1, None, 0, 10);
    assert_eq!(site.oldest(1), 9);
    site.session(1, None, 0, 1);
    assert_eq!(site.oldest(1), 110);
}

#[test]
fn an_incomplete_snapshot_replaces_no_complete_one() {
    let mut site = Site::default();
    site.session(1, hours(100), 0, 8);
    site.catalog.timelines.values_mut().for_each(|timeline| timeline.manifests.truncate(1));
    site.prune(None, hours(1));
    assert_eq!(site.oldest(1), 1);
}

#[test]
fn a_second_archiver_shortens_nothing_of_the_first() {
    let mut site = Site::default();
    let (mut long, mut short) = (site.start(1, Some(Retain::Forever), 0), site.start(1, hours(2), 1));
    site.run(10, &mut [&mut long, &mut short]);
    [long, short].into_iter().for_each(|archiver| site.stop(archiver));
    [2, 3, 1].into_iter().for_each(|period| site.session(1, hours(period), 0, 10));
    assert_eq!(site.oldest(1), 1);
}

#[test]
fn a_prune_frees_the_timeline_of_a_killed_archiver_but_keeps_the_newest_state() {
    let mut site = Site::default();
    let mut killed = site.start(1, Some(Retain::Forever), 0);
    site.run(20, &mut [&mut killed]);
    let mut archiver = site.start(1, hours(5), 0);
    assert_eq!(site.oldest(1), 1);

    site.prune(None, hours(5));
    assert_eq!(site.oldest(1), 13);
    site.run(1000, &mut []);
    site.review(&mut archiver);
    assert_eq!(site.oldest(1), 17);
}

#[test]
fn a_shorter_setting_applies_to_new_data_and_a_prune_to_the_rest() {
    let mut site = Site::default();
    [Some(Retain::Forever), Some(Retain::Forever), hours(100)].into_iter().for_each(|it| site.session(1, it, 0, 4));
    let mut archiver = site.start(1, hours(30), 0);
    site.run(8, &mut [&mut archiver]);

    site.prune(archiver.longer.as_deref(), hours(30));
    site.review(&mut archiver);
    assert_eq!((site.oldest(1), archiver.longer.as_deref()), (1, None));

    // Neither a restart without the flag nor a longer setting brings the old period back.
    site.stop(archiver);
    site.session(1, None, 0, 19);
    assert_eq!(site.oldest(1), 9);
    site.session(1, Some(Retain::Forever), 0, 10);
    assert_eq!(site.oldest(1), 13);
}

#[test]
fn a_prune_beside_the_archiver_shortens_only_what_exists() {
    let mut site = Site::default();
    let mut archiver = site.start(1, hours(100), 0);
    site.run(20, &mut [&mut archiver]);

    site.prune(None, hours(10));
    assert_eq!(site.oldest(1), 9);
    site.run(50, &mut [&mut archiver]);
    assert_eq!(site.oldest(1), 17);

    site.stop(archiver);
    assert_eq!(site.start(1, None, 0).record.retain(), hours(100).unwrap());
}

#[test]
fn a_prune_keeps_the_state_before_an_outage_within_its_period() {
    let mut site = Site::default();
    site.session(1, hours(500), 0, 9);
    site.run(100, &mut []);
    site.session(1, hours(10), 0, 2);

    site.prune(None, hours(10));
    assert_eq!(site.oldest(1), 9);
}

#[test]
fn a_prune_of_one_history_shortens_nothing_of_another() {
    let mut site = Site::default();
    [2, 1].into_iter().for_each(|cluster| site.session(cluster, hours(100), 0, 12));

    site.prune(site.owners.keys().next_back().map(|id| id.name.clone()).as_deref(), hours(2));
    site.session(1, hours(2), 0, 10);
    assert_eq!((site.oldest(2), site.oldest(1)), (1, 29));
}

#[test]
fn a_prune_removes_an_abandoned_history_but_never_the_most_recent() {
    let mut site = Site::default();
    for (cluster, given) in [(1, Some(Retain::Forever)), (2, hours(50)), (3, hours(50))] {
        site.session(cluster, given, 0, 8);
    }
    let abandoned = |id, retain, offset| {
        let plan = Plan::of(site.catalog.clone(), id, retain, site.time(offset)).ok()?;
        Some(plan.histories.iter().map(|it| it.is_abandoned).collect::<Vec<_>>())
    };
    assert_eq!(abandoned(None, None, 0).unwrap(), [false; 3]);
    assert_eq!(abandoned(None, None, YEAR).unwrap(), [false, true, false]);
    assert_eq!(abandoned(None, hours(1), 0), None);
    assert_eq!(abandoned(site.owners.keys().next().map(|id| &*id.name), hours(1), 0).unwrap(), [true]);
}

#[test]
fn a_fork_continues_only_what_was_written_before_it() {
    let [recorded, fork] =
        ["9.2.3,1.7,5.2.1.7", "40.3.30,1.7,5.2.1.7,20.3.8.0,21.3.8.9"].map(|it| it.parse::<Lineage>().unwrap());
    assert_eq!([8, 9].map(|revision| fork.continues(&recorded, revision)), [true, false]);
}

#[test]
fn a_prune_is_misled_neither_by_a_wrong_date_nor_by_an_unproven_lengthening() {
    for (given, offsets) in [(hours(2), [YEAR, 0]), (hours(2), [0, -YEAR]), (Some(Retain::Forever), [0, 0])] {
        let mut site = Site { is_etcd: true, ..Site::default() };
        site.session(1, hours(2), offsets[0], 4);
        site.session(1, given, offsets[1], 4);
        let plan = Plan::of(site.catalog.clone(), None, None, site.time(100 * HOUR)).unwrap();
        assert_eq!(plan.histories.iter().map(|it| it.is_abandoned).collect::<Vec<_>>(), [false; 2], "{offsets:?}");
    }
}

#[test]
fn a_takeover_with_an_outdated_flag_shortens_nothing() {
    let mut site = Site::default();
    site.session(1, Some(Retain::Forever), 0, 10);
    site.session(1, hours(2), 0, 10);
    assert_eq!(site.oldest(1), 1);
}

#[test]
fn a_second_archiver_that_was_stopped_first_shortens_nothing_at_its_return() {
    let mut site = Site::default();
    let mut long = site.start(1, Some(Retain::Forever), 0);
    site.run(1, &mut [&mut long]);
    let mut short = site.start(1, hours(2), 0);
    site.run(5, &mut [&mut long, &mut short]);
    site.stop(short);
    site.run(5, &mut [&mut long]);
    site.stop(long);
    site.session(1, hours(2), 0, 10);
    assert_eq!(site.oldest(1), 1);
}

#[test]
fn a_running_archiver_shortens_nothing_of_one_that_comes_and_goes() {
    let mut site = Site::default();
    let mut short = site.start(1, hours(2), 0);
    for given in [Some(Retain::Forever), Some(Retain::Forever), hours(100)] {
        let mut long = site.start(1, given, 0);
        site.run(3, &mut [&mut short, &mut long]);
        site.stop(long);
    }
    site.run(10, &mut [&mut short]);
    assert_eq!(site.oldest(1), 1);
}

#[test]
fn no_series_of_restarts_shortens_a_period() {
    for first in [hours(2), None] {
        let mut site = Site::default();
        site.session(1, Some(Retain::Forever), 0, 10);
        [first, hours(2), hours(1)].into_iter().for_each(|given| site.session(1, given, 0, 10));
        assert_eq!(site.oldest(1), 1, "{first:?}");
    }
}

#[test]
fn an_unchanged_retention_reaches_across_restarts() {
    let mut site = Site::default();
    (0..3).for_each(|_| site.session(1, hours(4), 0, 10));
    assert_eq!((site.oldest(1), site.catalog.timelines.len()), (25, 1));
}

#[test]
fn of_three_archivers_each_timeline_keeps_its_recorded_period() {
    let mut site = Site::default();
    let archivers = [Some(Retain::Forever), hours(100), hours(50)].map(|given| site.start(1, given, 0));
    let (ids, mut archivers) = (archivers.each_ref().map(|it| it.id.clone()), Vec::from(archivers));
    // They end one after another, because a timeline also keeps the retention of any that may continue it.
    while !archivers.is_empty() {
        site.run(1, &mut archivers.iter_mut().collect::<Vec<_>>());
        site.stop(archivers.remove(0));
    }
    site.session(1, hours(2), 0, 10);
    assert_eq!(ids.each_ref().map(|id| site.catalog.timelines.contains_key(id)), [true; 3]);
    site.session(1, hours(2), 0, 41);
    assert_eq!(ids.map(|id| site.catalog.timelines.contains_key(&id)), [true, true, false]);
}

#[test]
fn after_a_shorter_period_the_old_timelines_expire_at_their_own() {
    let mut site = Site::default();
    (0..2).for_each(|_| site.session(1, hours(30), 0, 8));

    site.session(1, hours(2), 0, 15);
    assert_eq!(site.oldest(1), 1);
    site.session(1, hours(2), 0, 14);
    assert_eq!(site.oldest(1), 13);
    site.session(1, hours(2), 0, 4);
    assert_eq!(site.catalog.timelines.len(), 1);
}

#[test]
fn without_a_proof_only_the_newest_state_stays_and_nobody_is_asked() {
    let mut site = Site { is_etcd: true, ..Site::default() };
    site.session(1, hours(20), 0, 10);
    let mut archiver = site.start(1, hours(20), 0);
    site.run(50, &mut [&mut archiver]);
    assert_eq!(site.oldest(1), 9);

    let observer = Observer {
        id: &archiver.id,
        now: site.time(0),
        given: archiver.given,
        is_ambiguous: false,
        proof: &|_| Proof::Missing,
    };
    assert!(observer.leftover(&site.catalog, &archiver.record).is_none());
}

#[test]
fn an_equal_state_lets_a_killed_archivers_timeline_expire_but_shortens_nothing() {
    let mut site = Site { is_etcd: true, has_digests: true, ..Site::default() };
    let mut killed = site.start(1, hours(20), 0);
    site.run(10, &mut [&mut killed]);

    let mut archiver = site.start(1, hours(2), 0);
    site.run(10, &mut [&mut archiver]);
    assert_eq!(site.oldest(1), 1);
    site.run(11, &mut [&mut archiver]);
    assert_eq!(site.catalog.timelines.len(), 1);
}

#[test]
fn a_proof_outlasts_an_archiver_that_stops_before_the_killed_one_counts_as_ended() {
    let mut site = Site { is_etcd: true, has_digests: true, ..Site::default() };
    let mut killed = site.start(1, hours(4), 0);
    site.run(4, &mut [&mut killed]);
    site.session(1, hours(4), 0, 1);

    site.compacted = 5;
    site.session(1, hours(4), 0, 10);
    assert_eq!(site.catalog.timelines.len(), 1);
}

#[test]
fn an_ambiguous_period_shortens_and_removes_nothing_until_it_is_corrected() {
    let mut site = Site::default();
    site.session(1, hours(30), 0, 8);
    site.is_ambiguous = true;
    site.session(1, hours(2), 0, 50);
    assert_eq!((site.oldest(1), site.catalog.heads().len()), (1, 2));

    site.is_ambiguous = false;
    site.session(1, hours(2), 0, 4);
    assert_eq!(site.catalog.timelines.len(), 1);
}

#[test]
fn across_restarts_every_state_stays_for_its_period_and_then_goes() {
    for seed in 0..30 {
        let (mut random, mut site) = (Rng::with_seed(seed), Site::default());
        let mut promises = Vec::new();
        for _ in 0..12 {
            let (period, first) = (random.choice([2, 9, 30]).unwrap(), site.hour + 1);
            site.session(1, hours(period), random.choice([0, 0, YEAR, -YEAR]).unwrap(), random.i64(1..8));
            promises.extend((first..=site.hour).map(|hour| (hour, hour + period as i64)));

            for (hour, _) in promises.iter().filter(|(_, end)| *end >= site.hour) {
                assert!(site.spans(1).any(|span| span.reaches(*hour)), "seed {seed}, hour {hour}");
            }
        }

        site.session(1, hours(2), 0, 35);
        assert_eq!(site.catalog.timelines.len(), 1, "seed {seed}");
    }
}
