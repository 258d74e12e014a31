//! Requests to several endpoints: failover, redirects, and the list of members.

use std::time::Duration;

use cmdline::out;
use hyper::StatusCode;
use quorate_client::{Credentials, Tls};
use serde_json::Value;
use syntax::go;

use super::error::Error;
use super::http::{Endpoint, Request, Response};

/// How many redirects one request follows, as in etcd's client.
const REDIRECTS_MAX: usize = 10;

/// Endpoints and the settings of requests. It has no `Debug`, because it may hold a password.
pub struct Cluster {
    /// The endpoints, in the order in which the next request tries them.
    pub endpoints: Vec<Endpoint>,
    /// The TLS settings.
    pub tls: Option<Tls>,
    /// The user for Basic authentication.
    pub credentials: Option<Credentials>,
    /// How long one connection attempt may take.
    pub dial_timeout: Duration,
    /// How long one endpoint may take to begin its response.
    pub header_timeout: Option<Duration>,
    /// How long a request may take on all endpoints.
    pub total_timeout: Duration,
    /// Whether requests are printed.
    pub is_debug: bool,
}

/// A member, as `/v2/members` describes it.
#[derive(Debug)]
pub struct Member {
    /// The id in hexadecimal.
    pub id: String,
    /// The name. It is empty until the member has started.
    pub name: String,
    /// The peer URLs.
    pub peer_urls: Vec<String>,
    /// The client URLs.
    pub client_urls: Vec<String>,
}

impl Member {
    /// Absent fields are empty.
    pub fn of(json: &Value) -> Member {
        let text = |json: &Value| json.as_str().unwrap_or_default().to_owned();
        let list = |name: &str| json[name].as_array().into_iter().flatten().map(text).collect();
        let (id, name) = (text(&json["id"]), text(&json["name"]));
        Member { id, name, peer_urls: list("peerURLs"), client_urls: list("clientURLs") }
    }
}

impl Cluster {
    /// An endpoint with the settings of this cluster.
    pub fn endpoint(&self, url: &str) -> Result<Endpoint, Error> {
        Endpoint::new(url, self.tls.as_ref(), self.dial_timeout)
    }

    /// Tries the endpoints until one responds with a status below 500. The next request begins with that one.
    pub async fn send(&mut self, request: &Request) -> Result<Response, Error> {
        if request.is_wait {
            return self.fail_over(request).await;
        }
        tokio::time::timeout(self.total_timeout, self.fail_over(request)).await.unwrap_or(Err(Error::Deadline))
    }

    async fn fail_over(&mut self, request: &Request) -> Result<Response, Error> {
        let mut errors = Vec::new();
        for _ in 0..self.endpoints.len() {
            let endpoint = &self.endpoints[0];
            match self.ask(endpoint, request).await.and_then(|response| served(&endpoint.url, response)) {
                Ok(response) => return Ok(response),
                Err(error @ (Error::Slow(_) | Error::Other(_))) if request.is_once => return Err(error),
                Err(error) => errors.push(error),
            }
            self.endpoints.rotate_left(1);
        }
        match errors.iter().position(|error| matches!(error, Error::Disabled(_) | Error::MixedCluster(_))) {
            Some(at) => Err(errors.swap_remove(at)),
            None if request.is_once && errors.len() == 1 => Err(errors.swap_remove(0)),
            None => Err(Error::Cluster(errors)),
        }
    }

    /// Sends a request to one endpoint, and follows redirects. The password goes only to the known endpoints.
    pub async fn ask(&self, first: &Endpoint, request: &Request) -> Result<Response, Error> {
        let (mut redirected, mut request) = (None, request.clone());
        for _ in 0..=REDIRECTS_MAX {
            let endpoint = redirected.as_ref().unwrap_or(first);
            if self.is_debug {
                let body = request.body.as_ref().map(|(_, body)| format!(" -d {}", go::quote(body.as_bytes())));
                let (url, Request { method, target, .. }) = (&endpoint.url, &request);
                out::error_line(format_args!(
                    "cURL Command: curl -X {method} {url}{target}{}",
                    body.unwrap_or_default()
                ));
            }
            let is_known = self.endpoints.iter().any(|known| known.origin() == endpoint.origin());
            let credentials = if is_known { self.credentials.as_ref() } else { None };
            let response =
                endpoint.send(&request, credentials, self.header_timeout.filter(|_| !request.is_wait)).await?;
            if response.status / 100 != 3 {
                return Ok(response);
            }
            let (origin, target) = split_location(response.header("location"), endpoint.origin())?;
            request.target = target.to_owned();
            redirected = Some(self.endpoint(origin)?);
        }
        Err(Error::Other("client: too many redirects".to_owned()))
    }

    /// Lists the members.
    pub async fn members(&mut self) -> Result<Vec<Member>, Error> {
        let json = expect(200, self.send(&Request::get("/v2/members")).await?)?;
        Ok(json["members"].as_array().ok_or_else(Error::invalid_json)?.iter().map(Member::of).collect())
    }

    /// The URLs of the endpoints.
    pub fn urls(&self) -> Vec<&str> {
        self.endpoints.iter().map(|endpoint| endpoint.url.as_str()).collect()
    }
}

/// The origin and the target of a redirect.
fn split_location<'a>(location: &'a str, origin: &'a str) -> Result<(&'a str, &'a str), Error> {
    match location.split_once("://") {
        _ if location.is_empty() => Err(Error::Other("location header not set".to_owned())),
        _ if location.starts_with('/') => Ok((origin, location)),
        Some((scheme, rest)) if scheme == "http" || scheme == "https" => Ok(match rest.find('/') {
            Some(at) => location.split_at(location.len() - rest.len() + at),
            None => (location, "/"),
        }),
        _ => Err(Error::Other(format!("location header not valid URL: {location}"))),
    }
}

/// Turns a response into an error if another endpoint may give a better one.
pub fn served(url: &str, response: Response) -> Result<Response, Error> {
    match response.status {
        // A listener for gRPC alone answers with 415.
        404 | 415 if !response.json().is_object() => Err(Error::Disabled(url.to_owned())),
        status @ 500.. => {
            let json = response.json();
            let mut reasons = ["cause", "message"].into_iter().filter_map(|name| json[name].as_str());
            // etcd's client reports a missing leader for every such status. Other causes are named, such as the quota.
            let cause = reasons
                .clone()
                .next()
                .filter(|cause| !["leader", "timed out", "Raft Internal"].iter().any(|word| cause.contains(word)));
            Err(match reasons.find(|reason| *reason == v2keys::MIXED_CLUSTER) {
                Some(_) => Error::MixedCluster(url.to_owned()),
                None if let Some(cause) = cause => Error::Other(format!("client: etcd member {url}: {cause}")),
                None if matches!(status, 500 | 503) => Error::Other(format!("client: etcd member {url} has no leader")),
                None => {
                    let name = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
                    Error::Other(format!("client: etcd member {url} returns server error [{}]", name.unwrap_or("")))
                }
            })
        }
        _ => Ok(response),
    }
}

/// The body of a response from `/v2/members`, which must have this status.
pub fn expect(status: u16, response: Response) -> Result<Value, Error> {
    let json = response.json();
    Err(Error::Other(match (response.status, json["message"].as_str()) {
        (found, _) if found == status => return Ok(json),
        (404 | 409, Some(message)) => message.to_owned(),
        (found, Some(message)) => format!("unexpected status code {found}: {message}"),
        (found, None) => format!("unexpected status code {found}"),
    }))
}
