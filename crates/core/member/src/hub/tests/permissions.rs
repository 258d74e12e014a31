//! A watch needs the read permission when it is created, and for as long as it is open.

use super::*;
use pb::InternalRaftRequest as Request;

const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

fn add_user(name: &str, role: &str) -> Vec<Request> {
    let add = pb::AuthUserAddRequest { name: name.into(), ..Default::default() };
    let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: role.into() };
    vec![
        Request { auth_user_add: Some(add), ..Default::default() },
        Request { auth_user_grant_role: Some(grant), ..Default::default() },
    ]
}

fn permit(key: &str) -> Request {
    let perm = Some(proto::authpb::Permission { key: bytes(key), ..Default::default() });
    let grant = pb::AuthRoleGrantPermissionRequest { name: "reader".into(), perm };
    Request { auth_role_grant_permission: Some(grant), ..Default::default() }
}

fn forbid(key: &str) -> Request {
    let revoke = pb::AuthRoleRevokePermissionRequest { role: "reader".into(), key: bytes(key), ..Default::default() };
    Request { auth_role_revoke_permission: Some(revoke), ..Default::default() }
}

/// Enables authentication. `ann` may read `a` and `b`.
fn setup() -> Vec<Request> {
    let role = Request { auth_role_add: Some(pb::AuthRoleAddRequest { name: "reader".into() }), ..Default::default() };
    let enable = Request { auth_enable: Some(Default::default()), ..Default::default() };
    [vec![role, permit("a"), permit("b")], add_user("ann", "reader"), add_user("root", "root"), vec![enable]].concat()
}

fn ann(fixture: &Fixture) -> Caller {
    Caller { user: "ann".into(), revision: fixture.store.view().auth().revision() }
}

/// `ann` watches `a` and `b` from `start` on.
fn watching(start: i64) -> Fixture {
    let mut fixture = Fixture::new();
    fixture.publish(setup());
    for key in ["a", "b"] {
        fixture.hub.create_as(STREAM, &watch(key, "", start), Ok(ann(&fixture)));
    }
    fixture.receive();
    assert_eq!(fixture.received(), ["1: watch 0 created at 1", "1: watch 1 created at 1"]);
    fixture
}

#[test]
fn the_permission_is_checked_after_the_revision_and_before_the_range() {
    let mut fixture = watching(0);
    let ann = ann(&fixture);
    let error = |code, text| format!("rpc error: code = {code} desc = etcdserver: {text}");
    for (request, caller, reason) in [
        (watch("a", "", -1), Err(Refusal::InvalidAuthToken), REASON_COMPACTED.to_owned()),
        (watch("a", "", 0), Err(Refusal::InvalidAuthToken), error("Unauthenticated", "invalid auth token")),
        (watch("a", "", 0), Ok(Caller::default()), error("InvalidArgument", "user name is empty")),
        (
            watch("a", "", 0),
            Ok(Caller { revision: 1, ..ann.clone() }),
            error("InvalidArgument", "revision of auth store is old"),
        ),
        (watch("a", "\0", 0), Ok(ann.clone()), DENIED.to_owned()),
        (watch("c", "c", 0), Ok(ann.clone()), DENIED.to_owned()),
        (watch("a", "a", 0), Ok(ann), REASON_EMPTY_RANGE.to_owned()),
    ] {
        fixture.hub.create_as(STREAM, &request, caller);
        fixture.receive();
        assert_eq!(fixture.received(), [format!("1: watch -1 created canceled at 1 because {reason}")]);
    }
}

#[test]
fn a_watch_that_loses_its_permission_gets_no_later_event() {
    // A watcher that starts at revision 1 is behind.
    for start in [0, 1] {
        for way in ["publish", "refresh", "snapshot"] {
            let mut fixture = watching(start);
            let requests = vec![forbid("a"), puts_at_once(&["a", "b"], "v")];
            match way {
                "publish" => fixture.publish(requests),
                "refresh" => {
                    fixture.apply(requests);
                    fixture.hub.refresh(fixture.store.view());
                }
                _ => replaced::replace(&mut fixture, [setup(), requests].concat()),
            }
            fixture.catch_up();
            let expected = [&format!("1: watch 0 canceled at 2 because {DENIED}"), "1: watch 1 at 2: PUT b=v@2"];
            assert_eq!(fixture.received(), expected, "{way} from {start}");
        }
    }
}

#[test]
fn a_user_who_is_deleted_and_added_again_in_one_batch_loses_all_watches() {
    let mut fixture = watching(0);
    let delete =
        Request { auth_user_delete: Some(pb::AuthUserDeleteRequest { name: "ann".into() }), ..Default::default() };
    fixture.publish([vec![delete, put("a", "v")], add_user("ann", "reader")].concat());
    assert_eq!(fixture.received(), [0, 1].map(|id| format!("1: watch {id} canceled at 2 because {DENIED}")));

    fixture.hub.create_as(STREAM, &watch("a", "", 0), Ok(ann(&fixture)));
    fixture.publish(vec![permit("c"), put("a", "w")]);
    assert_eq!(fixture.received(), ["1: watch 2 created at 2", "1: watch 2 at 3: PUT a=w@3"]);
}

#[test]
fn enabling_authentication_cancels_anonymous_watches() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("a", "", 0));
    for request in setup() {
        assert_eq!(fixture.hub.stats().watchers, 1);
        fixture.publish(vec![request]);
    }
    fixture.put("a", "v");
    assert_eq!(fixture.received(), ["1: watch 0 created at 1", &format!("1: watch 0 canceled at 1 because {DENIED}")]);
}
