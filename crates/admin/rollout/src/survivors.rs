//! Copies the data that the hosts of a cluster without a quorum still have. No member is stopped for that.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use inspect::words::list;
use provision::Recovery;

use crate::error::{Error, Result, failed};
use crate::files;
use crate::gather::{Rollout, check_known};
use crate::plan::{conflicts, outdated};
use crate::situation::{Host, Presence, Unlinked};
use crate::wire::{DataFile, Installed, Request};

/// Without a leader a member writes almost nothing, so a copy rarely needs another attempt.
const ATTEMPTS_MAX: usize = 5;

/// What is left of a cluster.
#[derive(Debug, Default)]
pub struct Survivors {
    /// The hosts that have answered.
    pub hosts: Vec<Survivor>,
    /// The others, each with its address.
    pub lost: Vec<String>,
    /// What the operator should know.
    pub notes: Vec<String>,
    /// What `apply` must find again.
    pub recovery: Recovery,
    /// The id of the cluster, if the data of a host tells it.
    pub cluster_id: Option<u64>,
}

/// A host that has answered.
#[derive(Debug)]
pub struct Survivor {
    /// The name of its member.
    pub name: String,
    /// Its place, as `NAME=HOST:PORT`.
    pub argument: String,
    /// Whether the operator has chosen that role for it.
    pub is_replica: bool,
    /// The copy of its data directory, if it has one.
    pub copy: Option<PathBuf>,
    /// What that has, as the rest of a sentence.
    pub description: String,
}

impl Rollout<'_> {
    /// Copies the data directories into `scratch`.
    ///
    /// # Errors
    /// If the cluster has a quorum, or the hosts that cannot be reached are not exactly the lost ones.
    pub fn survivors(&mut self, scratch: &Path) -> Result<Survivors> {
        self.check_loss()?;

        let mut found = Survivors::default();
        for number in Vec::from_iter(self.situation.members().map(|(number, ..)| number)) {
            let host = self.situation.hosts[number].clone();
            if host.is_in(&self.situation.decisions.lost) {
                found.recovery.lost.insert(host.address.clone());
                found.lost.push(host.title());
                continue;
            }

            let edited = host.wanted().map(|wanted| conflicts(&self.situation, &host, wanted)).unwrap_or_default();
            found.notes.extend(
                edited
                    .iter()
                    .map(|name| format!("{} has a change in {name} that the new folders will lack", host.name)),
            );

            let mut survivor = Survivor {
                name: host.name.clone(),
                argument: argument(&host),
                is_replica: self.situation.wants_replica(&host),
                copy: None,
                description: "has no data".to_owned(),
            };
            if has_data(&host) {
                let copy = scratch.join(&host.name);
                self.copy_data(number, &copy)?;

                let read = offline::freshest(std::slice::from_ref(&copy), None).map(|mut all| all.remove(0));
                let position = offline::last_entry(&copy, None).ok();
                found.recovery.survivors.insert(host.address.clone(), position);
                found.cluster_id = found.cluster_id.or(read.as_ref().ok().map(|it| it.identity.cluster_id));
                survivor.description = read.map_or("has damaged data".to_owned(), |it| {
                    format!(
                        "has revision {}, and its log ends at entry {} of term {}",
                        it.revision, it.last_index, it.last_term
                    )
                });
                survivor.copy = Some(copy);
            }
            found.hosts.push(survivor);
        }
        Ok(found)
    }

    fn check_loss(&self) -> Result<()> {
        let situation = &self.situation;
        if let Some(health) = situation.quorum() {
            return Err(Error::Failed(format!(
                "the cluster has a quorum, and needs no recovery: {}. To replace a host, run `etcdutl cluster \
                 remove-member`, `add-member` and `apply`",
                health.summary
            )));
        }

        check_known(situation, &situation.decisions.lost)?;
        if let Some(host) = situation.hosts.iter().find(|host| host.is_pending()) {
            return Err(Error::Failed(format!(
                "{} is not switched to Quorate, so its data cannot be examined. Bring the other members back, or see \
                 \"The majority is lost\" in the manual",
                host.title()
            )));
        }

        let mut unconfirmed = Vec::new();
        for (_, host, wanted) in situation.members() {
            let title = host.title();
            if let Some(reason) = outdated(situation, host, wanted) {
                return Err(Error::Failed(format!(
                    "{title} {reason}. If they are lost, run `etcdutl cluster restore` without --admin"
                )));
            }

            let is_lost = host.is_in(&situation.decisions.lost);
            let answers = situation
                .health
                .as_ref()
                .and_then(|it| it.at(&wanted.peer_url))
                .is_some_and(|it| it.observation.is_some());

            return Err(Error::Failed(match (&host.found, situation.presence(host)) {
                (Err(Unlinked::Unusable(reason)), _) => {
                    format!("{title} cannot be examined: {reason}. {}", host.if_other_machine())
                }
                (Err(Unlinked::Unreachable(reason)), _) if answers => {
                    format!("{title} is not lost, because its member answers. ssh cannot reach it: {reason}")
                }
                (Err(Unlinked::Unreachable(reason)), _) => {
                    unconfirmed.extend((!is_lost).then_some((host, reason)));
                    continue;
                }
                (_, Presence::Foreign | Presence::Sibling) => {
                    format!("{title} has another member than that of its folder, so these folders may be outdated")
                }
                _ if is_lost && has_data(host) => format!("{title} answers and has data, so omit it from --lost"),
                _ => continue,
            }));
        }
        if !unconfirmed.is_empty() {
            return Err(Error::Failed(format!(
                "{} cannot be reached, which does not prove a loss. Members that return would continue as a second \
                 cluster. Make sure that each of these hosts is off and stays so, and confirm that with --lost {}",
                list(
                    &unconfirmed
                        .iter()
                        .map(|(host, reason)| format!("{} ({reason})", host.title()))
                        .collect::<Vec<_>>()
                ),
                unconfirmed.iter().map(|(host, _)| host.name.as_str()).collect::<Vec<_>>().join(",")
            )));
        }
        self.check_members()
    }

    /// A member without a folder would be neither examined nor stopped.
    fn check_members(&self) -> Result<()> {
        let has_folder = |url: &String| self.situation.members().any(|(.., wanted)| wanted.peer_url == *url);
        let is_removed = |url: &String| {
            let address = provision::address_in(url);
            self.situation.hosts.iter().any(|host| host.wanted().is_none() && Some(&host.address) == address.as_ref())
        };

        let mut members = self.situation.health.iter().flat_map(|health| &health.members);
        match members.find(|member| !member.peer_urls.iter().any(|url| has_folder(url) || is_removed(url))) {
            Some(member) => Err(Error::Failed(format!(
                "the member {} has no folder beside admin, so its host cannot be examined. Move its folder there, or \
                 use a newer copy of these folders",
                member.name
            ))),
            None => Ok(()),
        }
    }

    /// The copy is of one moment if no file has changed meanwhile.
    fn copy_data(&mut self, number: usize, target: &Path) -> Result<()> {
        let name = self.situation.hosts[number].name.clone();
        let progress = self.options.progress;
        let link = self.link(number);

        let mut copied: Vec<DataFile> = Vec::new();
        for _ in 0..=ATTEMPTS_MAX {
            let listed: Vec<DataFile> = link.call(&Request::ListData)?;
            if listed == copied {
                return Ok(());
            }

            for file in copied.iter().filter(|file| !listed.contains(file)) {
                let path = files::below(target, &file.path)?;
                fs::remove_file(&path).map_err(failed("remove", &path))?;
            }
            for file in listed.iter().filter(|file| !copied.contains(file)) {
                progress(&format!("{name}: copying {}", file.path.display()));
                let path = files::below(target, &file.path)?;
                let created = fs::create_dir_all(path.parent().unwrap_or(target)).and_then(|()| File::create(&path));
                let mut output = created.map_err(failed("create", &path))?;

                link.call::<()>(&Request::GetData(file.clone()))?;
                link.download(&mut output, file.bytes)?;
            }
            copied = listed;
        }
        Err(Error::Failed(format!(
            "the data of {name} keeps changing, so its cluster may have a quorum again. Check `etcdutl cluster status`"
        )))
    }
}

fn has_data(host: &Host) -> bool {
    host.installed().is_some_and(Installed::has_data)
}

fn argument(host: &Host) -> String {
    let settings = host.wanted().and_then(|wanted| files::settings(&wanted.saved));
    let url = settings.as_ref().and_then(|settings| settings.get("advertise-client-urls")?.split(',').next());
    format!("{}={}", host.name, url.map_or(&*host.address, |url| url.trim().rsplit("://").next().unwrap_or_default()))
}
