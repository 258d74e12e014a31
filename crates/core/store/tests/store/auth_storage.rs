//! Users and roles in the revision log, the hash chain and images.

use crate::support::auth::*;
use crate::support::*;
use disk::{SimDisk, SimFaults};
use proto::authpb::permission::Type::{Read, Write};
use proto::authpb::{Role, User};
use proto::etcdserverpb::InternalRaftRequest as Request;
use store::auth::Operation;
use store::{Index, Refusal, RestoredCluster, Store, Term};

fn content(store: &Store) -> (bool, u64, Vec<User>, Vec<Role>) {
    let view = store.view();
    let auth = view.auth();
    (auth.is_enabled(), auth.revision(), auth.users().cloned().collect(), auth.roles().cloned().collect())
}

fn random_request(rng: &mut Rng, revision: i64) -> Request {
    let (user, role) = (format!("user{}", rng.u64(..8)), format!("role{}", rng.u64(..3)));
    match rng.u64(..16) {
        0 | 1 => add_user(&user),
        2 => delete_user(&user),
        3 | 4 => add_role(&role),
        5 => delete_role(&role),
        6..=8 => grant_role(&user, &role),
        9 => permit(&role, Read, &user, ""),
        10 => enable(),
        11 => disable(),
        12 => compact(revision),
        _ => as_root(put("key", &"v".repeat(1_000))),
    }
}

#[test]
fn users_and_roles_survive_crashes_checkpoints_and_sweeps() {
    let (mut disk, mut rng) = (SimDisk::new(3, SimFaults::default()), Rng::with_seed(3));
    let mut store = Store::create(&disk, "store", short_frames()).unwrap();
    apply_all(&mut store, setup());
    let first = store.sync().unwrap();
    let mut states = vec![(content(&store), store.view().link())];
    let mut swept = 0;
    for _ in 0..60 {
        for _ in 0..20 {
            let request = random_request(&mut rng, store.view().revision());
            apply_all(&mut store, vec![request]);
            states.push((content(&store), store.view().link()));
            if rng.u64(..8) == 0 {
                store.sync().unwrap();
            }
            swept += store.sweep(20_000).unwrap();
        }
        store.flush().unwrap();
        let durable = store.durable();
        drop(store);
        disk = disk.restart();
        store = Store::open(&disk, "store", short_frames()).unwrap();
        assert!(store.applied().0 >= durable);
        states.truncate((store.applied().0 - first) as usize + 1);
        assert_eq!(states.last(), Some(&(content(&store), store.view().link())));
    }
    assert!(swept > 0);
}

#[test]
fn installing_importing_and_restoring_keep_permissions() {
    let (source, ann) = protected(vec![permit("one", Read, "a", "")]);
    let view = source.view();
    let (image, data) = (image_of(&view), view.image().unwrap().snapshot_data().unwrap());
    for way in ["install", "import", "restore"] {
        let disk = disk();
        let mut store = Store::create(&disk, "store", settings()).unwrap();
        apply(&mut store, add_user("replaced")).unwrap();
        match way {
            "install" => store.install_with(&image, view.applied(), view.term(), view.conf_state(), &data),
            "import" => store.import(&image, view.roster().clone(), view.term()),
            _ => store.restore(&image, &RestoredCluster { index: Index(1), term: Term(1), ..Default::default() }),
        }
        .unwrap();
        let check = |store: Store| {
            assert_eq!((content(&store), store.view().link()), (content(&source), view.link()), "{way}");
            let may = |key| store.view().may(&ann, Operation::Read { key, range_end: b"" });
            assert_eq!((may(b"a"), may(b"b")), (Ok(()), Err(Refusal::PermissionDenied)), "{way}");
        };
        check(store);
        check(Store::open(&disk, "store", settings()).unwrap());
    }
}

#[test]
fn every_difference_changes_the_hashes() {
    let variants = [
        vec![],
        vec![disable()],
        vec![disable(), enable()],
        vec![add_user("x")],
        vec![add_role("x")],
        vec![change_password("ann", "YQ==")],
        vec![grant_role("root", "one")],
        vec![permit("one", Read, "a", "")],
        vec![permit("one", Write, "a", "")],
    ];
    let views = variants.map(|requests| protected(requests).0.view());
    for (at, one) in views.iter().enumerate() {
        for other in &views[..at] {
            assert_ne!(one.link().rest, other.link().rest, "{at}");
            assert_ne!(one.hash().unwrap(), other.hash().unwrap(), "{at}");
        }
    }
}

/// Versions without users must agree with this one, and open its files.
#[test]
fn requests_that_change_nothing_leave_no_trace() {
    let after = |requests| {
        let mut store = Store::create(&disk(), "store", settings()).unwrap();
        apply_all(&mut store, requests);
        (store.view().link(), store.view().size_bytes())
    };
    assert_eq!(after(vec![enable(), disable(), add_user(""), delete_role("x")]), after(vec![revoke(1)]));
}

#[test]
fn a_change_of_one_user_writes_only_that_user() {
    let (mut store, _) = protected((0..2_000).map(|number| add_user(&format!("user{number}"))).collect());
    let before = store.stats().frame_bytes;
    apply(&mut store, grant_role("user7", "one")).unwrap();
    assert!(store.stats().frame_bytes - before < 200);
}

/// A key or name of 1 kB.
fn long(number: usize) -> String {
    format!("{number:01000}")
}

#[test]
fn old_versions_of_a_large_role_or_user_are_reclaimed() {
    let permissions: Vec<Request> = (0..200).map(|number| permit("one", Read, &long(number), "")).collect();
    let roles = (0..200).flat_map(|number| [add_role(&long(number)), grant_role("ann", &long(number))]).collect();
    for requests in [permissions, roles] {
        let disk = disk();
        let mut store = Store::create(&disk, "store", store::Settings::default()).unwrap();
        apply_all(&mut store, setup());
        // Together the versions have 20 MB.
        for request in requests {
            assert!(apply_all(&mut store, vec![request, as_root(put("key", "value"))]).refused.is_empty());
            store.sweep(8 << 20).unwrap();
            assert!(store.view().size_bytes() < 6 << 20, "{} bytes", store.view().size_bytes());
        }
        store.sync().unwrap();
        let state = |store: &Store| (content(store), store.view().link(), store.view().hash_kv(0).unwrap());
        let before = state(&store);
        drop(store);
        assert_eq!(state(&Store::open(&disk.restart(), "store", store::Settings::default()).unwrap()), before);
    }
}

#[test]
fn only_few_states_after_revocations_are_kept() {
    let (mut store, _) = protected(vec![permit("one", Read, "a", "")]);
    let first = store.view();
    apply_all(&mut store, (0..200).map(|number| permit("one", Read, &long(number), "")).collect());
    assert_eq!(store.view().auth().since(first.auth()).count(), 1, "grants keep no state");

    for _ in 0..20 {
        let before = store.view();
        apply_all(&mut store, vec![permit("one", Write, "a", ""), permit("one", Read, "a", ""), add_user("bob")]);
        apply_all(&mut store, vec![delete_user("bob")]);
        assert!(store.view().auth().since(before.auth()).any(|auth| !auth.may_keep_reading("ann", b"a", b"")));
    }
    let kept = store.view().auth().since(first.auth()).count();
    assert!(kept < 8, "{kept} states with a role of 200 kB");
}
