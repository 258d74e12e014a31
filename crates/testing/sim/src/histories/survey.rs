//! The inputs of [`member::start`]: the flags of a machine, and the answers of its peers.

use super::machine::{machine_of, url};
use super::world::World;
use member::start::{Flags, InitialCluster, InitialRestore, Peer, Questions, Survey, Versions};
use syntax::Version;
use syntax::version::SERVER;

impl World {
    pub fn start_flags(&self, at: usize) -> Flags {
        let flags = self.state.machines[at].flags;
        let is_listed = |machine: &u32| match flags.joins {
            Some(listed) => listed >> machine & 1 == 1,
            None => (*machine as usize) < self.state.founders,
        };
        let listed = (0..u16::BITS).filter(is_listed).map(|machine| (format!("m{machine}"), url(machine as usize)));

        let name = format!("m{at}");
        Flags {
            initial: InitialCluster::derive(listed, &name, flags.token()),
            name,
            advertised_urls: url(at),
            has_advertised_urls: true,
            uses_discovery: false,
            token: flags.token().to_owned(),
            joins: flags.joins.is_some(),
            is_forced: flags.is_forced,
            is_strict: flags.is_strict,
            begins_anew: flags.begins_anew,
            auto_repair: true,
            auto_rejoin: flags.auto_rejoin,
            learners_max: flags.learners_max(),
            initial_restore: flags.restores.then_some(InitialRestore::ByThisMember),
        }
    }

    /// The machines at `urls` whose members answer the one at `at`.
    pub fn answering(&self, at: usize, urls: &[String]) -> Vec<usize> {
        let machines = urls.iter().map(|url| machine_of(url));
        machines.filter(|&other| other < self.processes.len() && self.reach(at, other).is_some()).collect()
    }

    /// Adds the answers of one round to `survey`, and returns the machines that have given them.
    pub fn answer(&mut self, at: usize, questions: &Questions, survey: &mut Survey) -> Vec<usize> {
        let mut answered = self.answering(at, &questions.urls);
        let silent = questions.urls.iter().filter(|url| !answered.contains(&machine_of(url)));
        survey.failures.extend(silent.map(|url| format!("{url}: it does not answer")));

        if let Some(cluster_id) = questions.one_of_cluster {
            answered.retain(|&other| self.process(other).is_some_and(|peer| peer.identity.cluster_id == cluster_id));
            answered.truncate(1);
        }

        for &other in &answered {
            let url = url(other).remove(0);
            if questions.needs_versions {
                let version = if self.state.machines[other].flags.is_old_etcd { "3.4.0" } else { SERVER };
                let server = Version::parse(version).expect("the version is valid");
                survey.versions.push((url.clone(), Versions { server, cluster: None }));
            }

            let peer = self.running(other);
            survey.peers.push(Peer {
                url,
                cluster_id: peer.identity.cluster_id,
                members: peer.list(),
                removed: Some(peer.roster().removed().collect()),
                summary: Some(peer.summaries().1.clone()),
            });
        }
        answered
    }

    /// One round of a running member.
    pub fn survey(&mut self, at: usize, questions: &Questions) -> Survey {
        let mut survey = Survey::default();
        self.answer(at, questions, &mut survey);
        survey
    }
}
