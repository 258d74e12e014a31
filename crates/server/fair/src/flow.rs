//! The origin of a request.

use std::fmt;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

/// A longer user name is cut in the description of a flow.
const USER_BYTES_MAX: usize = 64;

/// Keyed, so that a client cannot choose the group of another.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CURRENT: Flow;
}

/// The requests of one user on one connection. Cheap to clone.
///
/// Capacity is shared between groups first, and then between the flows of a group. The group is the user or, without
/// one, the [source](Flow::source).
#[derive(Clone, Debug)]
pub struct Flow(Arc<Origin>);

#[derive(Clone, Debug)]
struct Origin {
    group: u64,
    connection: u64,
    address: Option<IpAddr>,
    user: String,
}

impl Flow {
    /// The flow of a new connection. A unix socket has no address.
    pub fn new(address: Option<IpAddr>) -> Flow {
        Flow::of(CONNECTIONS.fetch_add(1, Ordering::Relaxed), address.map(|address| address.to_canonical()), "")
    }

    fn of(connection: u64, address: Option<IpAddr>, user: &str) -> Flow {
        let group = HASHER.hash_one((user, address.filter(|_| user.is_empty()).map(network)));
        Flow(Arc::new(Origin { group, connection, address, user: user.to_owned() }))
    }

    /// Runs `work` with this flow as [`Flow::current`]. HTTP bodies have no other way to learn their connection.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// The flow of the enclosing [`Flow::scope`], or else that of a new connection.
    pub fn current() -> Flow {
        CURRENT.try_with(Flow::clone).unwrap_or_default()
    }

    /// The flow of `user` on the same connection. An empty name stands for nobody.
    pub fn with_user(&self, user: &str) -> Flow {
        if self.0.user == user { self.clone() } else { Flow::of(self.0.connection, self.0.address, user) }
    }

    /// The same flow in another group.
    pub fn in_group(&self, group: impl Hash) -> Flow {
        Flow(Arc::new(Origin { group: HASHER.hash_one(group), ..Origin::clone(&self.0) }))
    }

    /// The client's address.
    pub fn address(&self) -> Option<IpAddr> {
        self.0.address
    }

    /// The client's IPv4 address or IPv6 network. An IPv6 host can use any address of its /64 network.
    pub fn source(&self) -> Option<IpAddr> {
        self.0.address.map(network)
    }

    /// The group and the connection.
    pub(crate) fn ids(&self) -> (u64, u64) {
        (self.0.group, self.0.connection)
    }
}

/// The flow of a new connection without an address.
impl Default for Flow {
    fn default() -> Flow {
        Flow::new(None)
    }
}

/// The address and the user, such as `10.0.0.1 root`.
impl fmt::Display for Flow {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&describe(self.0.address))?;
        match self.0.user.as_str() {
            "" => Ok(()),
            user => write!(formatter, " {}", &user[..user.floor_char_boundary(USER_BYTES_MAX)]),
        }
    }
}

pub(crate) fn describe(address: Option<IpAddr>) -> String {
    address.map_or("unix".to_owned(), |address| address.to_string())
}

fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_a_user_or_else_an_ipv4_address_or_an_ipv6_network() {
        let group = |address: &str, user| Flow::new(address.parse().ok()).with_user(user).ids().0;
        assert_eq!(group("::ffff:192.0.2.1", ""), group("192.0.2.1", ""));
        assert_ne!(group("192.0.2.2", ""), group("192.0.2.1", ""));
        assert_eq!(group("2001:db8:1:2:3:4:5:6", ""), group("2001:db8:1:2::", ""));
        assert_eq!(group("192.0.2.2", "ann"), group("192.0.2.1", "ann"));
        assert_ne!(group("192.0.2.1", "bob"), group("192.0.2.1", "ann"));
    }
}
