//! Asks the running cluster, and keeps its revocations and those of the admin folder alike.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::select_ok;
use proto::etcdserverpb::{Member, MemberListRequest};
use proto::quoratepb::{Identities, MemberSurvey, SurveyRequest};
use quorate_client::{Client, Code, ErrorKind, Trouble};
use tls::verify::Refusal;
use tls::{HandshakeError, Holder, HolderKind, Ledger};

use crate::admin::Admin;
use crate::error::{Error, Result, Warn, Warning, troubles};
use crate::issue;
use crate::login::{Login, TIMEOUT};

/// The time limit of each request in a command that also works without the cluster.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// A cluster refuses a change for five seconds after one of its members has connected, and a new member for a second
/// after one with the same URL was added.
const CHANGE_ATTEMPTS_MAX: usize = 30;
const CHANGE_PAUSE: Duration = Duration::from_millis(250);

/// A cluster that has answered.
pub struct Running {
    /// It acts as root.
    pub client: Client,
    pub members: Vec<Member>,
    /// `None` without a quorum.
    pub users: Option<Vec<String>>,
    /// Empty if the answering member runs etcd.
    pub survey: Vec<MemberSurvey>,
}

impl Running {
    /// Needs a quorum.
    pub async fn connect(admin: &Admin) -> Result<Running> {
        let client = root_client(admin)?;
        let listed = client.member_list(MemberListRequest { linearizable: true }).await;
        let listed = listed.map_err(|source| Error::Unreachable { endpoints: admin.path.join("endpoints"), source })?;
        Running::with_quorum(admin, client, listed.members).await
    }

    /// `None` unless a member answers soon. Without a quorum, its own list is used.
    ///
    /// Fails if the members have an authority that this folder lacks. Its files would undo a rotation.
    pub async fn if_reachable(admin: &Admin) -> Result<Option<Running>> {
        let client = root_client(admin)?.with_timeout(Some(SHORT_TIMEOUT));
        // All endpoints are asked at once. A member that was just removed has an outdated list, and no quorum.
        let each = client.endpoints().iter().map(|url| client.at(url)).collect::<quorate_client::Result<Vec<_>>>()?;
        let ask =
            async |one: Client| one.member_list(MemberListRequest { linearizable: true }).await.map(|it| (it, one));
        let asked = select_ok(each.into_iter().map(|one| Box::pin(ask(one))));
        match tokio::join!(asked, client.member_list(MemberListRequest::default())) {
            (Ok(((list, one), _)), _) => {
                Running::with_quorum(admin, one.with_timeout(Some(TIMEOUT)), list.members).await.map(Some)
            }
            (_, Ok(list)) => {
                let survey = survey(&client, SurveyRequest::default()).await.unwrap_or_default();
                Ok(Some(Running { client, members: list.members, users: None, survey }))
            }
            (_, Err(error)) if troubles(&error).iter().any(is_unknown_authority) => {
                Err(Error::Outdated(admin.path.clone()))
            }
            _ => Ok(None),
        }
    }

    async fn with_quorum(admin: &Admin, client: Client, members: Vec<Member>) -> Result<Running> {
        let (users, mut surveyed) =
            (Some(client.user_list().await?.users), survey(&client, SurveyRequest::default()).await?);
        // A member of etcd cannot ask the others.
        for url in admin.endpoints()? {
            if surveyed.iter().all(|it| inspect::identities_of(it).is_none()) {
                let other = client.at(&url)?.with_timeout(Some(SHORT_TIMEOUT));
                surveyed = survey(&other, SurveyRequest::default()).await.unwrap_or(surveyed);
            }
        }
        let running = Running { client, members, users, survey: surveyed };
        running.exchange_revocations(admin).await.map(|()| running)
    }

    /// Gives the cluster and the admin folder the revocations of each other.
    pub async fn exchange_revocations(&self, admin: &Admin) -> Result<()> {
        let known = Ledger::of_roles(self.client.role_list().await?.roles);
        let ledger = admin.record(|ledger| ledger.merge(&known))?;
        // The folder may be that of a rehearsed restore, which must not cut off a member here.
        let is_member = |it: &Holder| it.kind == HolderKind::Host && self.member_on(admin, &it.name).is_some();
        for holder in ledger.revocations().filter(|it| !known.is_revoked(it) && !is_member(it)) {
            unless(self.client.role_add(&holder.revocation()).await, ErrorKind::RoleExists)?;
        }
        Ok(())
    }

    /// Warns if a member runs on a host that the admin folder has not issued, as after a restore.
    pub fn warn_if_outdated(&self, admin: &Admin, warn: Warn<'_>) -> Result<()> {
        let issued = Vec::from_iter(admin.ledger()?.valid(HolderKind::Host));
        let mut hosts = self.members.iter().filter_map(|member| self.host_of(member));
        let is_later = |host: &Holder| issued.iter().all(|it| it.name != host.name || it.generation < host.generation);
        hosts.find(is_later).into_iter().for_each(|host| warn(Warning::UnknownHost(admin.path.clone(), host.name)));
        Ok(())
    }

    /// What a member has told. `None` if it is down, or runs etcd.
    pub fn identities(&self, member: &Member) -> Option<&Identities> {
        inspect::identities_of(self.survey.iter().find(|it| it.id == member.id)?)
    }

    /// The host whose files a member says that it has.
    pub fn host_of(&self, member: &Member) -> Option<Holder> {
        Holder::parse(&self.identities(member)?.host)
    }

    /// The member on a host. It may have been renamed, or have no name yet.
    pub fn member_on(&self, admin: &Admin, host: &str) -> Option<&Member> {
        let url = issue::peer_url(admin, host);
        let is_there = |it: &&Member| match self.host_of(it) {
            Some(own) => own.name == host,
            None => {
                (it.name.is_empty() || !issue::host_copy(admin, &it.name).exists())
                    && url.as_ref().is_some_and(|url| it.peer_urls.contains(url))
            }
        };
        self.members.iter().find(|it| it.name == host).or_else(|| self.members.iter().find(is_there))
    }

    /// Whether a member has not answered the survey.
    pub fn is_down(&self, member: &Member) -> bool {
        self.survey.iter().any(|it| it.id == member.id && !it.error.is_empty())
    }

    /// The names of the members that run etcd, which knows no revocations.
    pub fn members_of_etcd(&self) -> Vec<String> {
        let of_etcd =
            self.members.iter().filter(|it| !it.name.is_empty() && !self.is_down(it) && self.identities(it).is_none());
        of_etcd.map(|member| member.name.clone()).collect()
    }
}

/// The response, or `None` for an error of this kind.
pub fn unless<T>(response: quorate_client::Result<T>, kind: ErrorKind) -> Result<Option<T>> {
    match response {
        Err(error) if error.kind() == kind => Ok(None),
        response => Ok(Some(response?)),
    }
}

/// Repeats a change of the members while the cluster finds it too early.
pub async fn when_healthy<T>(change: impl AsyncFn() -> quorate_client::Result<T>) -> quorate_client::Result<T> {
    for _ in 1..CHANGE_ATTEMPTS_MAX {
        match change().await {
            Err(error)
                if error.has_message("etcdserver: unhealthy cluster") || error.kind() == ErrorKind::MemberNotFound => {}
            changed => return changed,
        }
        tokio::time::sleep(CHANGE_PAUSE).await;
    }
    change().await
}

/// See [`Running::survey`].
pub async fn survey(client: &Client, request: SurveyRequest) -> quorate_client::Result<Vec<MemberSurvey>> {
    match client.survey(request).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => Ok(Vec::new()),
        response => Ok(response?.members),
    }
}

/// A client as root that trusts the `authorities` in a file.
pub fn client(admin: &Admin, endpoints: Vec<String>, authorities: PathBuf) -> Result<Client> {
    Login { authorities: Some(authorities), ..admin.login(&admin.path)? }.client(endpoints, None)
}

impl Admin {
    /// Renews the operator's certificate if that is due.
    pub fn renew_own_certificate(&self) -> Result<()> {
        issue::renew_operator(self)
    }
}

/// Why a request has failed, without the endpoint.
pub fn reason(error: &quorate_client::Error) -> String {
    troubles(error).first().map_or_else(|| error.to_string(), |trouble| trouble.reason.clone())
}

fn root_client(admin: &Admin) -> Result<Client> {
    issue::renew_operator(admin)?;
    admin.login(&admin.path)?.client(admin.endpoints()?, None)
}

/// Whether no trusted authority has signed the certificate of the endpoint.
pub fn is_unknown_authority(trouble: &Trouble) -> bool {
    matches!(
        trouble.source().and_then(|source| source.downcast_ref::<HandshakeError>()),
        Some(HandshakeError::Refused(
            Refusal::UnknownAuthority { .. } | Refusal::SelfSigned { .. } | Refusal::OtherKey { .. }
        ))
    )
}
