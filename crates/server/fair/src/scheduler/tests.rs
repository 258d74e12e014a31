//! The tests poll the requests themselves, so no result depends on time.

use super::*;
use futures_util::FutureExt;
use std::iter::from_fn;
use std::pin::Pin;

const LIMITS: Limits = Limits { shared: 100, reserve: 40, guarantee: 2, cheap: 10, alternates: false };

type Request<'a> = Pin<Box<dyn Future<Output = Grant> + 'a>>;

/// A request that has to wait.
fn queued<'a>(scheduler: &'a Scheduler, flow: &'a Flow, cost: usize) -> Request<'a> {
    let mut request = Box::pin(scheduler.acquire(flow, cost));
    assert!(request.as_mut().now_or_never().is_none());
    request
}

/// All that a flow gets without waiting.
fn take_all(scheduler: &Scheduler, flow: &Flow) -> Vec<Grant> {
    from_fn(|| scheduler.try_acquire(flow, 1)).collect()
}

#[test]
fn one_connection_gets_the_shared_capacity_and_one_user_not_the_whole_reserve() {
    let scheduler = Scheduler::new("test", LIMITS);
    let connect = |user| take_all(&scheduler, &Flow::default().with_user(user));
    let first = connect("ann");
    assert!(!scheduler.take_contended());
    let others: Vec<_> = (0..50).map(|_| connect("ann")).collect();
    assert_eq!((first.len(), others[0].len(), others[49].len(), scheduler.used()), (100, 2, 0, 130));
    assert_eq!(connect("bob").len(), 2);
    assert_eq!([scheduler.take_contended(), scheduler.take_contended()], [true, false]);
}

#[test]
fn a_request_above_the_capacity_runs_alone_and_blocks_no_cheap_one() {
    let (scheduler, busy, quiet) = (Scheduler::new("test", LIMITS), Flow::default(), Flow::default());
    let mut first = scheduler.try_acquire(&busy, 500).unwrap();
    let mut second = queued(&scheduler, &busy, 500);
    assert!(scheduler.try_acquire(&busy, 10).is_some(), "not even on its own connection");
    assert!(!first.delays_others());

    let held = take_all(&scheduler, &quiet);
    let next = queued(&scheduler, &quiet, 1);
    assert!(!first.delays_others());
    let costly = queued(&scheduler, &quiet, 50);
    assert!(first.delays_others());
    drop(costly);
    drop(held);
    assert!(next.now_or_never().is_some());

    first.shrink(0);
    assert!(second.as_mut().now_or_never().is_none());
    drop(first);
    assert!(second.now_or_never().is_some());
}

#[test]
fn a_stream_of_cheap_requests_does_not_starve_a_costly_one() {
    let scheduler = Scheduler::new("test", Limits { reserve: 0, ..LIMITS });
    let (busy, other) = (Flow::default(), Flow::default());
    let held = take_all(&scheduler, &busy);
    let cheap: Vec<_> = (0..1_000).map(|_| queued(&scheduler, &busy, 1)).collect();
    let costly = queued(&scheduler, &other, 300);
    drop(held);
    assert_eq!(cheap.into_iter().map_while(FutureExt::now_or_never).count(), 100);
    assert!(costly.now_or_never().is_some());
}

#[test]
fn a_freed_reserve_goes_to_a_request_behind_one_that_does_not_fit() {
    let scheduler = Scheduler::new("test", Limits { shared: 1, reserve: 1, ..LIMITS });
    let [slow, brief, quiet] = [(); 3].map(|()| Flow::default());
    let (_slow, reserved) = (scheduler.try_acquire(&slow, 50), scheduler.try_acquire(&brief, 1).unwrap());
    let (_blocked, cheap) = (queued(&scheduler, &slow, 50), queued(&scheduler, &quiet, 1));
    drop(reserved);
    assert!(cheap.now_or_never().is_some());
}

#[test]
fn a_cancelled_request_leaves_the_queue_and_unblocks_the_next() {
    let (scheduler, flow) = (Scheduler::new("test", LIMITS), Flow::default());
    let _held = scheduler.try_acquire(&flow, 50).unwrap();
    let (first, second) = (queued(&scheduler, &flow, 60), queued(&scheduler, &flow, 50));
    assert_eq!(scheduler.backlogs()[0].requests, 2);
    drop(first);
    assert_eq!((scheduler.backlogs().len(), scheduler.used()), (0, 100));
    drop(second);
    assert_eq!(scheduler.used(), 50);
}

#[test]
fn random_requests_stay_within_the_limits_and_leave_no_state() {
    for seed in 0..50 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let scheduler = Scheduler::new("test", Limits { alternates: rng.bool(), ..LIMITS });
        let flows = ["ann", "ann", "ann", "bob", ""].map(|user| Flow::default().with_user(user));
        let (mut requests, mut grants) = (Vec::<Request<'_>>::new(), Vec::<Grant>::new());
        for step in 0..800 {
            match rng.u8(..8) {
                _ if step >= 400 => grants.clear(),
                0 if !requests.is_empty() => drop(requests.swap_remove(rng.usize(..requests.len()))),
                1..4 if !grants.is_empty() => drop(grants.swap_remove(rng.usize(..grants.len()))),
                _ => requests.push(Box::pin(scheduler.acquire(&flows[rng.usize(..5)], 100 >> rng.u8(..8)))),
            }
            // The first poll of a request can lead to the grant of an older one.
            for _ in 0..2 {
                requests.retain_mut(|request| request.now_or_never().map(|grant| grants.push(grant)).is_none());
            }
            assert_eq!(scheduler.used(), grants.iter().map(|grant| grant.cost).sum::<usize>());
            assert!(scheduler.used() <= LIMITS.shared + LIMITS.reserve);
        }
        assert!(requests.is_empty(), "seed {seed}");
        let state = scheduler.lock();
        assert!(
            state.held.is_empty()
                && state.entitled.is_empty()
                && state.reserved.is_empty()
                && state.queue.next().is_none()
        );
    }
}
