//! Functions and methods.

use std::net::SocketAddr;
use std::time::Duration;

use client::etcdserverpb as pb;
use client::relay::*;
use client::*;

use super::checks::*;

type Connected = std::result::Result<Stream, ConnectError>;

functions! {
    Client::new(Config) -> Result<Client>;
    Client::at(&Client, &str) -> Result<Client>;
    Client::elsewhere(&Client, Vec<String>, Option<Tls>, Option<Credentials>) -> Result<Client>;
    Client::without_credentials(&Client) -> Result<Client>;
    Client::with_timeout(Client, Option<Duration>) -> Client;
    Client::with_require_leader(Client) -> Client;
    Client::with_watch_batches(Client) -> Client;
    Client::troubles(&Client) -> Vec<Trouble>;
    Client::connections_made(&Client) -> usize;
    Client::is_connected(&Client) -> bool;
    Client::endpoints(&'a Client) -> &'a [String];
    Connector::new(&str, Option<&Tls>, Duration) -> Result<Connector>;
    Leadership::key(&'a Leadership) -> &'a [u8];
    Leadership::revision(&Leadership) -> i64;
    Leadership::is_owner(&Leadership) -> Compare;
    Election::observe(&Election) -> Observer;
    Observer::header(&Observer) -> pb::ResponseHeader;
    Status::is_known(&Status) -> bool;
    Error::kind(&Error) -> ErrorKind;
    Error::is_outcome_unknown(&Error) -> bool;
    Error::code(&Error) -> Option<Code>;
    Error::has_message(&Error, &str) -> bool;
    ErrorKind::is_temporary(ErrorKind) -> bool;
    Client::lease_keep_alive(&Client, i64) -> KeepAlive;
    Listing::revision(&Listing) -> i64;
    Listing::count(&Listing) -> u64;
    Listing::watch(&Listing) -> Events;
    MutexGuard::key(&'a MutexGuard) -> &'a [u8];
    MutexGuard::revision(&MutexGuard) -> i64;
    MutexGuard::is_owner(&MutexGuard) -> Compare;
    Client::kv(&Client) -> Kv;
    Kv::txn(&Kv) -> Txn;
    Kind::window_bytes(Kind) -> usize;
    Waiter::session(&'a Waiter) -> &'a Session;
    Waiter::key(&'a Waiter) -> &'a [u8];
    Waiter::revision(&Waiter) -> i64;
    Waiter::is_queued(&Waiter) -> Compare;
    Requests::send(&mut Requests, Bytes) -> ();
    Responses::has_advanced(&mut Responses) -> bool;
    Responses::destination(&Responses) -> Destination;
    Unread::size_bytes(&Unread) -> usize;
    Unread::peek(&'a Unread) -> &'a Bytes;
    Unread::isolate(&Unread) -> ();
    Session::client(&'a Session) -> &'a Client;
    Session::lease(&Session) -> i64;
    Session::ttl(&Session) -> Duration;
    Session::is_lost(&Session) -> bool;
    Session::stop_renewing(&Session) -> ();
    Txn::when(Txn, Compare) -> Txn;
    Txn::then(Txn, Op) -> Txn;
    Txn::otherwise(Txn, Op) -> Txn;
    TxnOutcome::succeeded(&TxnOutcome) -> bool;
    TxnOutcome::revision(&TxnOutcome) -> i64;
    TxnOutcome::deleted(&TxnOutcome) -> u64;
    Client::watch(&Client, pb::WatchCreateRequest) -> Watcher;
    Watcher::ending_without_leader(Watcher) -> Watcher;
    Watcher::cancellation(&pb::WatchResponse) -> Option<Error>;
    Stream::is_tls(&Stream) -> bool;
    Stream::common_name(&Stream) -> Option<String>;
    Stream::protocol(&'a Stream) -> Option<&'a [u8]>;
    Stream::server_name(&'a Stream) -> Option<&'a str>;
    Stream::peer(&Stream) -> Option<SocketAddr>;
    Stream::local(&Stream) -> Option<SocketAddr>;
    range::prefix_end(&[u8]) -> Bytes;
    range::widen(&mut Bytes, &mut Bytes, bool, bool) -> ();
    range::range_of(&[u8], bool) -> (Bytes, Bytes);
}

functions! { for<K, V>
    Client::election(&Client, K) -> Election;
    Kv::watch(&Kv, K, i64) -> Events;
    Kv::watch_prefix(&Kv, K, i64) -> Events;
    Compare::exists(K) -> Compare;
    Compare::missing(K) -> Compare;
    Compare::value(K, CompareResult, V) -> Compare;
    Compare::version(K, CompareResult, i64) -> Compare;
    Compare::create_revision(K, CompareResult, i64) -> Compare;
    Compare::mod_revision(K, CompareResult, i64) -> Compare;
    Compare::lease(K, CompareResult, i64) -> Compare;
    Op::get(K) -> Op;
    Op::get_prefix(K) -> Op;
    Op::put(K, V) -> Op;
    Op::put_with_lease(K, V, i64) -> Op;
    Op::delete(K) -> Op;
    Op::delete_prefix(K) -> Op;
    TxnOutcome::get(&'a TxnOutcome, K) -> Option<&'a KeyValue>;
}

futures! { [Send, Sync]
    Requests::ready(&Requests) -> ();
    Responses::next(&mut Responses) -> Result<Option<Bytes>>;
    Session::lost(&Session) -> ();
    Snapshot::next(&mut Snapshot) -> Result<Option<pb::SnapshotResponse>>;
    WatchStream::create(&WatchStream, pb::WatchCreateRequest) -> ();
    WatchStream::cancel(&WatchStream, i64) -> ();
    WatchStream::request_progress(&WatchStream) -> ();
    WatchStream::next(&mut WatchStream) -> Result<Option<pb::WatchResponse>>;
    Watcher::request_progress(&mut Watcher) -> ();
    Stream::close_gracefully(Stream) -> ();
}

futures! { [Send]
    Client::auth_enable(&Client) -> Result<pb::AuthEnableResponse>;
    Client::auth_disable(&Client) -> Result<pb::AuthDisableResponse>;
    Client::auth_status(&Client) -> Result<pb::AuthStatusResponse>;
    Client::user_add(&Client, &str, &str) -> Result<pb::AuthUserAddResponse>;
    Client::user_add_without_password(&Client, &str) -> Result<pb::AuthUserAddResponse>;
    Client::user_get(&Client, &str) -> Result<pb::AuthUserGetResponse>;
    Client::user_list(&Client) -> Result<pb::AuthUserListResponse>;
    Client::user_delete(&Client, &str) -> Result<pb::AuthUserDeleteResponse>;
    Client::user_change_password(&Client, &str, &str) -> Result<pb::AuthUserChangePasswordResponse>;
    Client::user_grant_role(&Client, &str, &str) -> Result<pb::AuthUserGrantRoleResponse>;
    Client::user_revoke_role(&Client, &str, &str) -> Result<pb::AuthUserRevokeRoleResponse>;
    Client::role_add(&Client, &str) -> Result<pb::AuthRoleAddResponse>;
    Client::role_get(&Client, &str) -> Result<pb::AuthRoleGetResponse>;
    Client::role_list(&Client) -> Result<pb::AuthRoleListResponse>;
    Client::role_delete(&Client, &str) -> Result<pb::AuthRoleDeleteResponse>;
    Client::role_grant_permission(&Client, &str, authpb::Permission) -> Result<pb::AuthRoleGrantPermissionResponse>;
    Client::role_revoke_permission(&Client, &str, Bytes, Bytes) -> Result<pb::AuthRoleRevokePermissionResponse>;
    Client::member_list(&Client, pb::MemberListRequest) -> Result<pb::MemberListResponse>;
    Client::member_add(&Client, Vec<String>) -> Result<pb::MemberAddResponse>;
    Client::member_add_as_learner(&Client, Vec<String>) -> Result<pb::MemberAddResponse>;
    Client::member_remove(&Client, u64) -> Result<pb::MemberRemoveResponse>;
    Client::member_update(&Client, u64, Vec<String>) -> Result<pb::MemberUpdateResponse>;
    Client::member_promote(&Client, u64) -> Result<pb::MemberPromoteResponse>;
    Connector::connect(&Connector) -> Connected;
    Leadership::lost(&Leadership) -> ();
    Leadership::resign(Leadership) -> Result<()>;
    Election::leader(&Election) -> Result<Option<KeyValue>>;
    Observer::next(&mut Observer) -> Result<KeyValue>;
    Events::next(&mut Events) -> Result<Vec<Event>>;
    Client::usage(&Client, quoratepb::UsageRequest) -> Result<quoratepb::UsageResponse>;
    Client::survey(&Client, quoratepb::SurveyRequest) -> Result<quoratepb::SurveyResponse>;
    Client::activity(&Client, quoratepb::ActivityRequest) -> Result<quoratepb::ActivityResponse>;
    Client::report_backup(&Client, quoratepb::ReportBackupRequest) -> Result<quoratepb::ReportBackupResponse>;
    Client::lease_keep_alive_once(&Client, i64) -> Result<pb::LeaseKeepAliveResponse>;
    KeepAlive::next(&mut KeepAlive) -> Result<Option<pb::LeaseKeepAliveResponse>>;
    Client::range(&Client, pb::RangeRequest) -> Result<pb::RangeResponse>;
    Client::range_stream(&Client, pb::RangeRequest) -> Result<pb::RangeResponse>;
    Client::put(&Client, pb::PutRequest) -> Result<pb::PutResponse>;
    Client::delete(&Client, pb::DeleteRangeRequest) -> Result<pb::DeleteRangeResponse>;
    Client::txn(&Client, pb::TxnRequest) -> Result<pb::TxnResponse>;
    Client::compact(&Client, pb::CompactionRequest) -> Result<pb::CompactionResponse>;
    Client::lease_grant(&Client, pb::LeaseGrantRequest) -> Result<pb::LeaseGrantResponse>;
    Client::lease_revoke(&Client, i64) -> Result<pb::LeaseRevokeResponse>;
    Client::lease_time_to_live(&Client, pb::LeaseTimeToLiveRequest) -> Result<pb::LeaseTimeToLiveResponse>;
    Client::lease_list(&Client) -> Result<pb::LeaseLeasesResponse>;
    Client::list(&Client, pb::RangeRequest) -> Result<Listing>;
    Listing::next(&mut Listing) -> Result<Option<KeyValue>>;
    Listing::peek(&'a mut Listing) -> Result<Option<&'a KeyValue>>;
    Client::log_in(&Client) -> Result<()>;
    Client::authenticate(&Client, &str, &str) -> Result<pb::AuthenticateResponse>;
    Client::status(&Client) -> Result<pb::StatusResponse>;
    Client::is_quorate(&Client) -> Result<bool>;
    Client::hash_kv(&Client, i64) -> Result<pb::HashKvResponse>;
    Client::alarm_list(&Client) -> Result<pb::AlarmResponse>;
    Client::alarm(&Client, pb::AlarmRequest) -> Result<pb::AlarmResponse>;
    Client::move_leader(&Client, u64) -> Result<pb::MoveLeaderResponse>;
    Client::defragment(&Client) -> Result<pb::DefragmentResponse>;
    Client::downgrade_validate(&Client, &str) -> Result<pb::DowngradeResponse>;
    Client::downgrade_enable(&Client, &str) -> Result<pb::DowngradeResponse>;
    Client::downgrade_cancel(&Client) -> Result<pb::DowngradeResponse>;
    Client::metrics(&Client) -> Result<String>;
    Client::metrics_page(&Client) -> Result<Page>;
    Client::version_page(&Client) -> Result<String>;
    MutexGuard::lost(&MutexGuard) -> ();
    MutexGuard::unlock(MutexGuard) -> Result<()>;
    Waiter::turn(&Waiter) -> Result<Turn>;
    Waiter::leave(Waiter) -> Result<()>;
    Unread::next(&mut Unread) -> Result<Option<Bytes>>;
    Unread::rest(Unread) -> Result<Bytes>;
    Client::relay(&Client, &Call, Bytes) -> Result<Bytes>;
    Client::relay_on(&Client, Route, &Call, Bytes) -> Result<Bytes>;
    Client::relay_hedged(&Client, Route, &Call, Bytes) -> Result<Bytes>;
    Client::relay_stream(&Client, &Call, Bytes, bool) -> Result<(Option<Requests>, Responses)>;
    Client::relay_stream_on(&Client, Route, &Call, Bytes, bool) -> Result<(Option<Requests>, Responses)>;
    Client::relay_stream_hedged(&Client, Route, &Call, Bytes, Option<Destination>)
        -> Result<(Requests, Responses, Bytes)>;
    Client::session(&Client, Duration) -> Result<Session>;
    Session::close(Session) -> Result<()>;
    Client::snapshot(&Client) -> Result<Snapshot>;
    Txn::commit(Txn) -> Result<TxnOutcome>;
    Client::watch_stream(&Client, pb::WatchCreateRequest) -> Result<WatchStream>;
    Watcher::next(&mut Watcher) -> Result<Option<pb::WatchResponse>>;
}

futures! { for<K, V> [Send, Sync]
    Session::enqueue(&Session, K, V) -> Result<Waiter>;
    Session::enqueue_once(&Session, K, V) -> Result<Waiter>;
}

futures! { for<K, V> [Send]
    Session::campaign(&Session, K, V) -> Result<Leadership>;
    Leadership::proclaim(&Leadership, K) -> Result<()>;
    Session::lock(&Session, K) -> Result<MutexGuard>;
    Session::try_lock(&Session, K) -> Result<Option<MutexGuard>>;
    Kv::get(&Kv, K) -> Result<Option<KeyValue>>;
    Kv::get_prefix(&Kv, K) -> Result<Vec<KeyValue>>;
    Kv::list(&Kv, K) -> Result<Listing>;
    Kv::put(&Kv, K, V) -> Result<i64>;
    Kv::put_with_lease(&Kv, K, V, i64) -> Result<i64>;
    Kv::delete(&Kv, K) -> Result<bool>;
    Kv::delete_prefix(&Kv, K) -> Result<u64>;
}

fn takes_any_endpoints<I: IntoIterator<Item: Into<String>>>(client: &Client, [a, b, c]: [I; 3]) {
    has_type!(Config::to::<I>(a) => Config);
    has_type!(Client::to::<I>(client, b) => Result<Client>, Client::to_members(client, c) => Result<Client>);
}

fn takes_any_message(message: impl Into<String>) {
    has_type!(Status::new(Code::Ok, message) => Status);
}

fn kvs_borrows_the_outcome(outcome: &TxnOutcome) -> impl Iterator<Item = &KeyValue> + Send + Sync + Unpin {
    TxnOutcome::kvs(outcome)
}

async fn takes_any_closure(client: &Client, route: Route, call: &Call, fits: impl FnMut(usize) -> bool) {
    has_type!(Client::relay_bounded(client, route, call, Bytes::new(), fits).await => Result<Reply>);
}

fn sends_a_closure(client: &Client, route: Route, call: &Call, fits: impl FnMut(usize) -> bool + Send) -> impl Send {
    client.relay_bounded(route, call, Bytes::new(), fits)
}

fn consuming_futures_are_static(a: Txn, b: Session, c: Waiter, d: MutexGuard, e: Leadership, f: Unread) {
    fn is_static(_: impl Send + 'static) {}
    is_static((a.commit(), b.close(), c.leave(), d.unlock(), e.resign(), f.rest()));
}

/// A program can use these results, but it cannot name their types.
fn streams_have_parts(stream: Stream) -> std::io::Result<Stream> {
    has_type!(stream.peer_certificate().map(|certificate| certificate.to_vec()) => Option<Vec<u8>>);
    match &stream {
        Stream::Plain(socket) => {
            has_type!(socket.peer() => Option<SocketAddr>, socket.local() => Option<SocketAddr>);
            socket.set_nodelay()?;
        }
        Stream::Tls(encrypted) => println!("{encrypted:?}"),
    }
    stream.detach()?.attach()
}

const _: () = {
    let _ = (takes_any_endpoints::<[&str; 0]>, kvs_borrows_the_outcome);
    let _ = (consuming_futures_are_static, streams_have_parts);
    let _ = |client: &Client, route: Route, call: &Call| {
        takes_any_message("");
        drop((takes_any_closure(client, route, call, |_| true), sends_a_closure(client, route, call, |_| true)));
    };
};

#[test]
#[expect(deprecated, reason = "the release has this alias")]
fn says_is_an_alias() {
    let says: fn(&Error, &str) -> bool = Error::says;
    assert!(says(&Error::Status(Status::new(Code::OutOfRange, COMPACTED)), COMPACTED));
}
