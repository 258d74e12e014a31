//! Asks all members for their state, at their peer ports and with this host's certificate.
//!
//! The operator's machine therefore needs no route to the members, and no host gets the operator's key.

use std::path::Path;
use std::time::Duration;

use config::Config;
use futures_util::future::{join_all, select_ok};
use net::Dialer;
use prost::Message;
use proto::quoratepb::{MemberSurvey, SurveyResponse};
use tls::{Client, ClientSettings, Pair, Protocol, Trust};

use super::facts;
use crate::error::{Error, Result, failed};

const TIMEOUT: Duration = Duration::from_secs(3);

/// See [`Request::Survey`](crate::wire::Request::Survey).
pub fn ask(location: &Path, skipped: &[String]) -> Result<Vec<u8>> {
    let config =
        facts::installed_config(location).ok_or_else(|| Error::Failed("its settings are invalid".to_owned()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(failed("start", Path::new("a runtime")))?;

    let members = runtime.block_on(members(&config, skipped));
    // A lookup of a name may still be running.
    runtime.shutdown_background();
    Ok(SurveyResponse { members: members?, ..SurveyResponse::default() }.encode_to_vec())
}

async fn members(config: &Config, skipped: &[String]) -> Result<Vec<MemberSurvey>> {
    let dialer = &dialer(config);
    let fetch = |url: String| Box::pin(async move { peer::fetch_cluster(dialer, &url, TIMEOUT).await });
    let own = config.initial_advertise_peer_urls.first().map(ToString::to_string).unwrap_or_default();
    let others = config.initial_cluster.split(',').filter_map(|entry| Some(entry.split_once('=')?.1.to_owned()));

    let cluster = match fetch(own.clone()).await {
        Ok(cluster) => cluster,
        Err(_) => select_ok(others.chain([own]).map(fetch)).await.map_err(|error| Error::Failed(error.to_string()))?.0,
    };

    let observe = async |mut member: MemberSurvey| {
        let url = member.peer_urls.first().cloned().unwrap_or_default();
        if skipped.contains(&url) {
            return member;
        }

        match tokio::time::timeout(TIMEOUT, peer::fetch_observation(dialer, &url, cluster.id)).await {
            Ok(Ok(observation)) if observation.id == member.id => member.observation = Some(observation),
            Ok(Ok(_)) => member.error = "another member has its peer URL".to_owned(),
            Ok(Err(error)) => member.error = error.to_string(),
            Err(_) => member.error = format!("no answer within {} s", TIMEOUT.as_secs()),
        }
        member
    };
    let listed = inspect::members_of(cluster.members.iter().map(Into::into).collect());
    Ok(join_all(listed.into_iter().map(observe)).await)
}

fn dialer(config: &Config) -> Dialer {
    let side = config.security.peers.clone();
    Dialer::new(move || {
        let for_calls = side.client_certificate.clone().zip(side.client_key.clone());
        let pair = for_calls.or_else(|| side.certificate.clone().zip(side.key.clone()));
        Client::new(ClientSettings {
            pair: pair.map(|(certificate, key)| Pair { certificate, key }),
            servers: Some(Trust { authorities: side.authorities.clone(), ..Trust::default() }),
            server_name: None,
            protocol: Protocol::default(),
            alpn_protocols: Vec::new(),
        })
    })
}
