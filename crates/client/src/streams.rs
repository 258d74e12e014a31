//! Watches, listings and other streams.
//!
//! They must not implement `Stream`: with `StreamExt` in scope, `listing.count()` would call another method.

use quorate_client::etcdserverpb::{
    LeaseKeepAliveResponse, RangeRequest, ResponseHeader, SnapshotResponse, WatchCreateRequest, WatchResponse,
};
use quorate_client::{self as new, Event, KeyValue};

use crate::call::Client;
use crate::error::{Error, Result};
use crate::forward::forward;

forward! { Client, &Self;
    async fn list(request: RangeRequest) -> Result<Listing>;
    async fn snapshot() -> Result<Snapshot>;
    async fn watch_stream(first: WatchCreateRequest) -> Result<WatchStream>;
}

forward! { Client, &Self;
    fn lease_keep_alive(id: i64) -> KeepAlive;
    fn watch(create: WatchCreateRequest) -> Watcher;
}

forward! {
    /// See [`quorate_client::Events`].
    pub struct Events(new::Events);
}

impl Events {
    /// See [`quorate_client::Events::recv`].
    pub async fn next(&mut self) -> Result<Vec<Event>> {
        self.0.recv().await.map_err(Into::into)
    }
}

forward! {
    /// See [`quorate_client::Listing`].
    pub struct Listing(new::Listing);
}

impl Listing {
    /// See [`quorate_client::Listing::recv`].
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        self.0.recv().await.map_err(Into::into)
    }

    /// See [`quorate_client::Listing::key_count`].
    pub fn count(&self) -> u64 {
        self.0.key_count()
    }
}

forward! { Listing, &mut Self; async fn peek() -> Result<Option<&KeyValue>>; }

forward! { Listing, &Self;
    fn revision() -> i64;
    fn watch() -> Events;
}

forward! {
    /// See [`quorate_client::Watcher`].
    pub struct Watcher(new::Watcher);
}

impl Watcher {
    /// See [`quorate_client::Watcher::recv`].
    pub async fn next(&mut self) -> Result<Option<WatchResponse>> {
        self.0.recv().await.map_err(Into::into)
    }

    /// See [`quorate_client::Watcher::cancellation`].
    pub fn cancellation(response: &WatchResponse) -> Option<Error> {
        new::Watcher::cancellation(response).map(Into::into)
    }
}

forward! { Watcher, Self; fn ending_without_leader() -> Self; }
forward! { Watcher, &mut Self; async fn request_progress(); }

forward! {
    /// See [`quorate_client::WatchStream`].
    pub struct WatchStream(new::WatchStream);
}

impl WatchStream {
    /// See [`quorate_client::WatchStream::recv`].
    pub async fn next(&mut self) -> Result<Option<WatchResponse>> {
        self.0.recv().await.map_err(Into::into)
    }
}

forward! { WatchStream, &Self;
    async fn create(create: WatchCreateRequest);
    async fn cancel(watch_id: i64);
    async fn request_progress();
}

forward! {
    /// See [`quorate_client::Observer`].
    pub struct Observer(new::Observer);
}

impl Observer {
    /// See [`quorate_client::Observer::recv`].
    pub async fn next(&mut self) -> Result<KeyValue> {
        self.0.recv().await.map_err(Into::into)
    }
}

forward! { Observer, &Self; fn header() -> ResponseHeader; }

forward! {
    /// See [`quorate_client::KeepAlive`].
    pub struct KeepAlive(new::KeepAlive);
}

impl KeepAlive {
    /// See [`quorate_client::KeepAlive::recv`].
    pub async fn next(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        self.0.recv().await.map_err(Into::into)
    }
}

forward! {
    /// See [`quorate_client::Snapshot`].
    pub struct Snapshot(new::Snapshot);
}

impl Snapshot {
    /// See [`quorate_client::Snapshot::recv`].
    pub async fn next(&mut self) -> Result<Option<SnapshotResponse>> {
        self.0.recv().await.map_err(Into::into)
    }
}
