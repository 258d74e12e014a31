//! The kinds of flood, and their names.

/// A kind of flood. It uses one connection, unless stated otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flood {
    /// 5,000 small puts in flight.
    Puts,
    /// 100 puts of 1 MiB in flight.
    LargePuts,
    /// 200 lists of 2 MB in flight.
    Lists,
    /// 1,000 txns in flight, each a put and a search for the oldest of 50,000 keys.
    Txns,
    /// Ten connections that each create 1,000 watchers with history again and again, and ten puts in flight.
    Watches,
    /// 32 connections with one login in flight.
    Logins,
    /// 500 txns a second, each a put and a range of 50 MB, which are cancelled.
    Cancellations,
    /// All the others at once.
    All,
}

impl Flood {
    /// Every flood with the name of its load, in the order in which they run.
    pub const NAMES: [(&str, Self); 8] = [
        ("flood-puts", Self::Puts),
        ("flood-large-puts", Self::LargePuts),
        ("flood-lists", Self::Lists),
        ("flood-txns", Self::Txns),
        ("flood-watches", Self::Watches),
        ("flood-logins", Self::Logins),
        ("flood-cancellations", Self::Cancellations),
        ("flood-all", Self::All),
    ];

    /// The single floods that it consists of.
    pub fn parts(self) -> impl Iterator<Item = (&'static str, Self)> {
        Self::NAMES.into_iter().filter(move |(_, part)| *part != Self::All && [*part, Self::All].contains(&self))
    }
}
