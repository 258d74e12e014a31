//! Tests which thread writes to the log.

use super::*;
use bytes::Bytes;
use disk::{SimDisk, SimFaults};
use member::ids::{Index, MemberId, Term};
use member::log::Identity;
use raft::{AppendMark, Entry, EntryKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

const DIR: &str = "log";
const SEGMENT_BYTES: u64 = 1 << 20;

fn executor(disk: &SimDisk) -> Arc<LogExecutor> {
    executor_with_min_idle(disk, Duration::ZERO)
}

fn executor_with_min_idle(disk: &SimDisk, min_idle: Duration) -> Arc<LogExecutor> {
    let identity = Identity { cluster_id: 1, member_id: MemberId(2) };
    let log = Log::create(disk, DIR, identity, SEGMENT_BYTES).unwrap();
    Arc::new(LogExecutor { min_idle, ..LogExecutor::new(log, Arc::default(), Fatal::default()) })
}

fn append(index: u64, bytes: usize) -> LogJob {
    let entry =
        Entry { index: Index(index), term: Term(1), kind: EntryKind::Normal, data: Bytes::from(vec![7; bytes]) };
    let mark = AppendMark { sequence: index, index: Index(index), term: Term(1) };
    LogJob::Append(vec![Append {
        mark,
        entries: vec![entry],
        hard_state: None,
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    }])
}

/// The number of syncs so far.
fn syncs(executor: &LogExecutor) -> u64 {
    executor.with_log(|log| log.stats().syncs)
}

/// Closes the executor and lets the log thread drain it. Returns the indexes on disk.
fn drain(executor: Arc<LogExecutor>, disk: &SimDisk) -> Vec<u64> {
    executor.close();
    let run = move || {
        executor.drive();
        executor.finish(true);
    };
    thread::spawn(run).join().unwrap();
    let (_, recovered) = Log::open(disk, DIR, SEGMENT_BYTES).unwrap();
    recovered.entries.iter().map(|entry| entry.index.0).collect()
}

fn healthy_disk() -> SimDisk {
    SimDisk::new(1, SimFaults::default())
}

#[test]
fn small_appends_are_written_inline() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    executor.write_after(|| {
        executor.put(append(1, 100)).unwrap();
        executor.put(append(2, 100)).unwrap();
        assert_eq!(syncs(&executor), 0, "nothing is written until the closure returns");
    });
    assert_eq!(syncs(&executor), 1, "both appends share one sync");
    executor.write_after(|| executor.put(append(3, 100)).unwrap());
    assert_eq!(syncs(&executor), 2, "Log was released");
    assert_eq!(drain(executor, &disk), [1, 2, 3]);
}

#[test]
fn other_jobs_are_left_to_the_log_thread() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    executor.put(append(1, 100)).unwrap();
    assert_eq!(syncs(&executor), 0, "a caller outside write_after must not block");
    executor.write_after(|| executor.put(append(2, 100)).unwrap());
    assert_eq!(syncs(&executor), 0, "an earlier job is queued");
    assert_eq!(drain(executor, &disk), [1, 2]);

    let disk = healthy_disk();
    let executor = self::executor(&disk);
    executor.write_after(|| executor.put(append(1, INLINE_BYTES_MAX)).unwrap());
    assert_eq!(syncs(&executor), 0, "the append is too large");
    assert_eq!(drain(executor, &disk), [1]);
}

#[test]
fn append_right_after_a_write_is_not_written_inline() {
    let disk = healthy_disk();
    let executor = executor_with_min_idle(&disk, Duration::from_secs(3_600));
    executor.write_after(|| executor.put(append(1, 100)).unwrap());
    assert_eq!(syncs(&executor), 1, "no write precedes the first append");
    executor.write_after(|| executor.put(append(2, 100)).unwrap());
    assert_eq!(syncs(&executor), 1);
    assert_eq!(drain(executor, &disk), [1, 2]);
}

#[test]
fn jobs_queued_during_an_inline_write_are_not_lost() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    let log_thread = thread::spawn({
        let executor = executor.clone();
        move || executor.drive()
    });
    for index in (1..200).step_by(2) {
        executor.write_after(|| {
            executor.put(append(index, 100)).unwrap();
            // The log thread is not woken for this job while this thread owns Log.
            executor.put(append(index + 1, INLINE_BYTES_MAX)).unwrap();
        });
    }
    executor.close();
    log_thread.join().unwrap();
    assert_eq!(executor.put(append(201, 1)), Err(Closed));
    let (_, recovered) = Log::open(&disk, DIR, SEGMENT_BYTES).unwrap();
    let indexes: Vec<u64> = recovered.entries.iter().map(|entry| entry.index.0).collect();
    assert_eq!(indexes, (1..=200).collect::<Vec<_>>());
}

#[test]
fn nothing_is_written_or_synced_after_a_failed_sync() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    disk.set_faults(SimFaults { sync_error: 1.0, ..SimFaults::default() });
    executor.write_after(|| executor.put(append(1, 100)).unwrap());
    assert!(executor.fatal.is_halted());
    let written_bytes = disk.stats().written_bytes;
    executor.write_after(|| executor.put(append(2, 100)).unwrap());
    executor.put(append(3, 100)).unwrap();
    executor.close();
    executor.drive();
    assert_eq!((disk.stats().sync_errors, disk.stats().written_bytes), (1, written_bytes));
}

#[test]
fn log_thread_retries_when_the_disk_is_full() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    disk.set_faults(SimFaults { capacity_bytes: Some(0), ..SimFaults::default() });
    executor.write_after(|| executor.put(append(1, 100)).unwrap());
    assert_eq!(syncs(&executor), 0);
    disk.set_faults(SimFaults::default());
    executor.write_after(|| executor.put(append(2, 100)).unwrap());
    assert_eq!(syncs(&executor), 0, "the failed append is still queued");
    assert_eq!(drain(executor, &disk), [1, 2]);
}

#[test]
fn inline_write_takes_only_a_bounded_prefix_of_small_appends() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    executor.write_after(|| {
        executor.put(append(1, 10)).unwrap();
        executor.put(append(2, INLINE_BYTES_MAX)).unwrap();
        executor.put(append(3, 10)).unwrap();
    });
    assert_eq!(syncs(&executor), 1);
    let queued: Vec<usize> = executor.combiner.lock().jobs.iter().map(LogJob::bytes).collect();
    assert_eq!(queued, [INLINE_BYTES_MAX + 64, 10 + 64]);
    assert_eq!(drain(executor, &disk), [1, 2, 3]);

    let disk = healthy_disk();
    let executor = self::executor(&disk);
    executor.write_after(|| (1..=6).for_each(|index| executor.put(append(index, 10)).unwrap()));
    assert_eq!(executor.combiner.lock().jobs.len(), 2, "an inline write takes at most four appends");
    assert_eq!(drain(executor, &disk), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn write_after_applies_to_one_executor() {
    let disks = [healthy_disk(), healthy_disk()];
    let [one, other] = [executor(&disks[0]), executor(&disks[1])];
    one.write_after(|| {
        other.put(append(1, 100)).unwrap();
        one.put(append(1, 100)).unwrap();
    });
    assert_eq!([syncs(&one), syncs(&other)], [1, 0]);
    assert_eq!(drain(other, &disks[1]), [1]);
}

/// A panic normally exits the process. If it is caught, no thread may block forever.
#[test]
fn after_a_panic_the_member_stops() {
    let disk = healthy_disk();
    let executor = executor(&disk);
    let panics = catch_unwind(AssertUnwindSafe(|| {
        executor.write_after(|| {
            executor.put(append(1, 100)).unwrap();
            panic!("on purpose");
        });
    }));
    assert_eq!(panics.unwrap_err().downcast_ref(), Some(&"on purpose"));
    assert_eq!(executor.put(append(2, 100)), Err(Closed));
    assert_eq!(drain(executor, &disk), [1]);
}
