//! Changes the roles of members. Each step looks at the cluster first, so a repeated run continues where it has ended.

use std::time::Instant;

use inspect::words::list;
use proto::quoratepb::MemberSurvey;
use quorate_client::Client;

use super::{QUORUM_TIMEOUT, Run};
use crate::error::{Error, Result};
use crate::gather::POLL;
use crate::health::{Health, leads, listed};
use crate::plan::{Change, RoleChange};
use crate::wire::Request;

impl Run<'_, '_> {
    pub(super) fn change_role(&mut self, step: &RoleChange) -> Result<()> {
        match step {
            RoleChange::Add(change) => {
                self.add_replica(change.host)?;
                self.start_in_turn(vec![change.clone()])
            }
            RoleChange::Promote(number) => self.promote(*number),
            RoleChange::Demote(number) => self.demote(*number),
        }
    }

    fn add_replica(&mut self, number: usize) -> Result<()> {
        // A member that is still running would begin to join at once, and be interrupted by its restart.
        self.call::<()>(number, Request::Pause)?;

        let urls = self.wanted(number).peer_urls();
        let add = async |client: Client| client.member_add_as_replica(urls.clone()).await.map(drop);
        self.change_members(number, "adding it as a replica", None, add, &|it| it.is_some_and(|it| it.is_replica))
    }

    fn promote(&mut self, number: usize) -> Result<()> {
        let id = self.await_all(number)?.id;
        let promote = async |client: Client| client.member_promote(id).await.map(drop);
        self.change_members(number, "giving it a vote", None, promote, &|it| it.is_some_and(|it| !it.is_learner))?;

        self.await_all(number)?;
        self.done(number, "has a vote");
        Ok(())
    }

    /// The role is part of the id, so the member is removed and added. It then sets its data aside by itself.
    fn demote(&mut self, number: usize) -> Result<()> {
        let id = self.await_all(number)?.id;
        let change = Change {
            host: number,
            peer_url: self.wanted(number).peer_url.clone(),
            needs_start: true,
            ..Change::default()
        };
        let applications = self.rollout.admitted(number);

        if let Some(heir) = self.heir(number) {
            let hand_over = async |client: Client| client.move_leader(heir).await.map(drop);
            self.change_members(number, "moving the leadership", Some(number), hand_over, &|it| {
                !it.is_some_and(leads)
            })?;
        }

        // A member that is asked to remove itself first sends its clients away, so that none of their writes fails.
        let remove = async |client: Client| client.member_remove(id).await.map(drop);
        self.change_members(number, "taking its vote", Some(number), remove, &|member| member.is_none())?;
        self.add_replica(number)?;

        let unit_status = self.start(&change)?;
        let absence = self.await_return(&[(&change, unit_status)], true)?;
        if let Some(absence) = absence.or_else(|| self.await_service(&change, &applications)) {
            return Err(self.give_up(&[], absence));
        }

        self.await_all(number)?;
        self.done(number, "is a replica");
        Ok(())
    }

    /// If the member on this host leads, another voter. One that stays a voter is preferred.
    fn heir(&mut self, number: usize) -> Option<u64> {
        let health = self.health(&[]);
        let own = health.at(&self.wanted(number).peer_url).filter(|member| leads(member))?;

        let situation = &self.rollout.situation;
        let hosts = situation.members().filter_map(|(_, host, wanted)| Some((host, health.at(&wanted.peer_url)?)));
        let voters = hosts.filter(|(_, member)| !member.is_learner && member.id != own.id);
        voters.min_by_key(|(host, _)| situation.wants_replica(host)).map(|(_, member)| member.id)
    }

    /// Waits until all voters and the member on this host are up, and returns that. The folders of clients then follow
    /// the voters, because they recognise them by one that they name already.
    fn await_all(&mut self, number: usize) -> Result<MemberSurvey> {
        let deadline = Instant::now() + self.wait;
        loop {
            let health = self.health(&[number]);
            let own = health.at(&self.wanted(number).peer_url).filter(|member| health.is_up(member));
            if let Some(own) = own
                && health.down().is_empty()
            {
                let admin = self.rollout.operator.as_ref().expect("only an admin folder has roles").admin;
                provision::follow_roles(admin, &Vec::from_iter(health.members.iter().map(listed)))?;
                return Ok(own.clone());
            }

            let mut lacking = health.down();
            let name = self.host(number).name.as_str();
            lacking.extend((own.is_none() && !lacking.contains(&name)).then_some(name));
            if Instant::now() >= deadline {
                return Err(Error::Failed(format!(
                    "stopped changing roles, because that needs {}. Repeat this command when all members are back",
                    list(&lacking)
                )));
            }
            self.progress(number, &format!("waiting for {}", list(&lacking)));
            std::thread::sleep(POLL);
        }
    }

    /// Repeats a request until the member on this host shows its effect. A cluster refuses it for a few seconds after
    /// another change, and its answer may be lost. It goes to the host `through`, or else to a voter.
    fn change_members(
        &mut self,
        number: usize,
        doing: &str,
        through: Option<usize>,
        request: impl AsyncFn(Client) -> quorate_client::Result<()>,
        is_done: &dyn Fn(Option<&MemberSurvey>) -> bool,
    ) -> Result<()> {
        self.progress(number, doing);
        let deadline = Instant::now() + QUORUM_TIMEOUT;
        let mut reason = "no quorum answers".to_owned();

        while Instant::now() < deadline {
            let health = self.health(&[]);
            if health.has_quorum() && is_done(health.at(&self.wanted(number).peer_url)) {
                return Ok(());
            }

            let asked = through.or_else(|| self.serving_voter(&health));
            if let Some(Err(error)) = asked.and_then(|asked| self.rollout.as_client(asked, None, &request)) {
                reason = error;
            }
            std::thread::sleep(POLL);
        }
        Err(Error::Failed(format!(
            "{}: {doing} has failed ({reason}). Repeat this command to continue",
            self.host(number).name
        )))
    }

    /// The leader, if its host answers. A follower cannot pass on a promotion by a user who has only a certificate.
    fn serving_voter(&self, health: &Health) -> Option<usize> {
        let hosts = self.rollout.situation.members().filter(|(_, host, _)| host.found.is_ok());
        let members = hosts.filter_map(|(number, _, wanted)| Some((number, health.at(&wanted.peer_url)?)));
        let serving = members.filter(|(_, member)| !member.is_learner && health.is_up(member));
        serving.max_by_key(|(_, member)| leads(member)).map(|(number, _)| number)
    }
}
