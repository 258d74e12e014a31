//! `admin/ssh`: the destinations for `ssh` that differ from the addresses of the members.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use provision::{Admin, MemberFolder, address_in};

use crate::error::{Error, Result, failed};

/// The entries of the file and of `--ssh`.
#[derive(Debug, Default)]
pub struct Destinations {
    /// With its `@`, or empty.
    user: String,
    by_address: BTreeMap<String, String>,
}

fn file(admin: &Admin) -> PathBuf {
    admin.path().join("ssh")
}

/// The user's configuration may pass a destination on to a shell, as in a ProxyCommand.
fn is_plain(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "@._-:/[]".contains(letter))
}

impl Destinations {
    /// Fails unless this is one destination.
    pub fn check(text: &str) -> Result<()> {
        if is_plain(text) && !text.ends_with('@') {
            return Ok(());
        }
        Err(Error::Argument(format!("{text:?} is no destination of ssh, such as 10.0.0.1 or deploy@db1")))
    }

    /// From pairs of an address and its destination. A user whom all have also applies to later hosts.
    pub fn of_hosts(hosts: impl Iterator<Item = (String, String)>) -> Destinations {
        let mut by_address: BTreeMap<String, String> = hosts.collect();
        let user_of =
            |text: &str| text.find('@').filter(|at| !text[..*at].contains('/')).map(|at| text[..=at].to_owned());
        let users = BTreeSet::from_iter(by_address.values().map(|text| user_of(text)));

        let user = if users.len() == 1 { users.into_iter().flatten().collect() } else { String::new() };
        by_address.retain(|address, destination| *destination != format!("{user}{address}"));
        Destinations { user, by_address }
    }

    /// The recorded entries, and then the `given` ones. These may have a name among `hosts` in place of its address.
    pub fn read(admin: &Admin, given: &[String], hosts: &[(&str, &str)]) -> Result<Destinations> {
        let path = file(admin);
        let text =
            if path.exists() { provision::read_text(&path).map_err(failed("read", &path))? } else { String::new() };

        let mut destinations = Destinations::default();
        let lines = text.lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let added = destinations.add(line, &|address| Ok(address.to_owned()));
            added.map_err(|reason| Error::Argument(format!("{}: {reason}", path.display())))?;
        }

        let address = |word: &str| match hosts.iter().find(|host| [host.0, host.1].contains(&word)) {
            Some((_, address)) => Ok((*address).to_owned()),
            None => Err(format!("no member has the name or the address {word}")),
        };
        for entry in given {
            destinations.add(entry, &address).map_err(|reason| Error::Argument(format!("--ssh: {reason}")))?;
        }
        Ok(destinations)
    }

    fn add(
        &mut self,
        entry: &str,
        address: &dyn Fn(&str) -> std::result::Result<String, String>,
    ) -> std::result::Result<(), String> {
        match entry.split_once('=').map(|(host, destination)| (host.trim(), destination.trim())) {
            Some((host, destination)) if is_plain(destination) && !destination.ends_with('@') => {
                self.by_address.insert(address(host)?, destination.to_owned());
            }
            None if is_plain(entry) && entry.ends_with('@') => entry.clone_into(&mut self.user),
            _ => {
                return Err(format!(
                    "{entry:?} is neither USER@ nor MEMBER=DESTINATION, such as deploy@ or m1=ssh://deploy@db1:2222"
                ));
            }
        }
        Ok(())
    }

    /// The argument for `ssh`.
    pub fn of(&self, address: &str) -> String {
        match self.by_address.get(address) {
            Some(destination) if destination.contains(['@', '/']) => destination.clone(),
            Some(host) => format!("{}{host}", self.user),
            None => format!("{}{address}", self.user),
        }
    }

    pub fn write(&self, admin: &Admin) -> Result<()> {
        let mut text =
            "# How ssh reaches the hosts: USER@ for all of them, or ADDRESS=DESTINATION for one.\n".to_owned();
        text.extend((!self.user.is_empty()).then(|| format!("{}\n", self.user)));
        text.extend(self.by_address.iter().map(|(address, destination)| format!("{address}={destination}\n")));
        Ok(tls::replace_files(&[(&file(admin), &text, 0o644)])?)
    }
}

/// Gives the admin folder of a recovery the destinations with which the `old` hosts were reached.
pub fn record_destinations(new: &Admin, old: &Admin, given: &[String]) -> Result<()> {
    if given.is_empty() {
        return Ok(());
    }

    let place = |folder: &MemberFolder| {
        Some((folder.holder.name.clone(), address_in(folder.settings.get("initial-advertise-peer-urls")?)?))
    };
    let hosts: Vec<_> = old.member_folders(&drop)?.iter().filter_map(place).collect();
    let hosts: Vec<_> = hosts.iter().map(|(name, address)| (name.as_str(), address.as_str())).collect();
    Destinations::read(old, given, &hosts)?.write(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_a_user_or_the_destination_of_a_host_and_never_an_option() {
        let mut destinations = Destinations::default();
        let mut add = |entry| destinations.add(entry, &|address| Ok(address.to_owned()));
        for entry in ["deploy@", "a = jump-a", "b=ssh://root@[fd00::1]:2222"] {
            add(entry).unwrap();
        }
        for entry in ["deploy", "a=", "a=root@", "a=-oProxyCommand", "a=$(id)", "a=b c", "-l@"] {
            assert!(add(entry).is_err(), "{entry}");
        }

        let found = ["a", "b", "c"].map(|address| destinations.of(address));
        assert_eq!(found, ["deploy@jump-a", "ssh://root@[fd00::1]:2222", "deploy@c"]);
    }
}
