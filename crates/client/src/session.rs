//! Sessions, locks and elections.

use std::time::Duration;

use quorate_client::{self as new, Compare, KeyValue, Turn};

use crate::call::Client;
use crate::error::Result;
use crate::forward::forward;
use crate::streams::Observer;

forward! { Client, &Self;
    async fn session(ttl: Duration) -> Result<Session>;
}

forward! { Client, &Self;
    fn election(name: impl AsRef<[u8]>) -> Election;
}

/// See [`quorate_client::Session`].
#[derive(Clone)]
#[must_use = "dropping a session revokes its lease"]
pub struct Session(new::Session, Client);

impl From<new::Session> for Session {
    fn from(session: new::Session) -> Self {
        let client = session.client().clone().into();
        Session(session, client)
    }
}

impl Session {
    /// The client that created the session.
    pub fn client(&self) -> &Client {
        &self.1
    }

    /// See [`quorate_client::Session::try_lock`].
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<MutexGuard>> {
        Ok(self.0.try_lock(name).await.map_err(Into::into)?.map(MutexGuard))
    }
}

forward! { Debug for Session }

forward! { Session, &Self;
    fn lease() -> i64;
    fn ttl() -> Duration;
    fn is_lost() -> bool;
    fn stop_renewing();
}

forward! { Session, &Self;
    async fn lock(name: impl AsRef<[u8]>) -> Result<MutexGuard>;
    async fn campaign(election: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Leadership>;
    async fn enqueue(name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Waiter>;
    async fn enqueue_once(name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Waiter>;
}

forward! { Session, &Self; async fn lost(); }
forward! { Session, Self; async fn close() -> Result<()>; }

/// See [`quorate_client::Waiter`].
#[must_use = "dropping a waiter leaves the queue"]
pub struct Waiter(new::Waiter, Session);

impl From<new::Waiter> for Waiter {
    fn from(waiter: new::Waiter) -> Self {
        let session = waiter.session().clone().into();
        Waiter(waiter, session)
    }
}

impl Waiter {
    /// The session whose lease the key has.
    pub fn session(&self) -> &Session {
        &self.1
    }
}

forward! { Debug for Waiter }

forward! { Waiter, &Self;
    fn key() -> &[u8];
    fn revision() -> i64;
    fn is_queued() -> Compare;
}

forward! { Waiter, &Self; async fn turn() -> Result<Turn>; }
forward! { Waiter, &Self; async fn lost(); }
forward! { Waiter, Self; async fn leave() -> Result<()>; }

forward! {
    /// See [`quorate_client::MutexGuard`].
    #[must_use = "dropping the guard unlocks the mutex"]
    pub struct MutexGuard(new::MutexGuard);
}

forward! { MutexGuard, &Self;
    fn key() -> &[u8];
    fn revision() -> i64;
    fn is_owner() -> Compare;
}

forward! { MutexGuard, &Self; async fn lost(); }
forward! { MutexGuard, Self; async fn unlock() -> Result<()>; }

forward! {
    /// See [`quorate_client::Leadership`].
    #[must_use = "dropping the leadership resigns"]
    pub struct Leadership(new::Leadership);
}

forward! { Leadership, &Self;
    fn key() -> &[u8];
    fn revision() -> i64;
    fn is_owner() -> Compare;
}

forward! { Leadership, &Self; async fn lost(); }
forward! { Leadership, &Self; async fn proclaim(value: impl AsRef<[u8]>) -> Result<()>; }
forward! { Leadership, Self; async fn resign() -> Result<()>; }

forward! {
    /// See [`quorate_client::Election`].
    #[derive(Clone)]
    pub struct Election(new::Election);
}

forward! { Election, &Self; async fn leader() -> Result<Option<KeyValue>>; }
forward! { Election, &Self; fn observe() -> Observer; }
