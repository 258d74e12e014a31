//! `/v2/members` and `/v2/machines`. As in version 3, any user may list the members, and root may change them.

use crate::access::Credentials;
use crate::error::{Error, Failure};
use crate::{audited, response};
use http::{Method, Request, Response, StatusCode};
use member::ids::MemberId;
use net::page::{self, Body, full_body};
use node::{Handle, NewRole};
use proto::etcdserverpb::Member;
use serde::Deserialize;
use store::Refusal;
use store::auth::Operation;
use syntax::go::json::string;
use syntax::{Url, hex, url};

const BODY_BYTES_MAX: usize = 64 * 1024;

/// Answers a request for `path` below `/v2/members`.
pub(crate) async fn answer(credentials: &Credentials<'_>, path: &[u8], request: Request<Body>) -> Response<Body> {
    if let Some(refusal) = response::refuse_method(request.method(), "GET,POST,DELETE,PUT") {
        return refusal;
    }
    let name = String::from_utf8_lossy(path.get(1..).unwrap_or_default());
    let outcome = match *request.method() {
        Method::GET => get(credentials, &name).await,
        Method::PUT | Method::DELETE if name.is_empty() => Ok(page::method_not_allowed("GET,POST").map(full_body)),
        _ => change(credentials, &name, request).await,
    };
    response::with_cluster_id(outcome.unwrap_or_else(|failure| failure.response()), credentials.handle)
}

/// The client URLs of all members.
pub(crate) async fn machines(credentials: &Credentials<'_>, method: &Method) -> Response<Body> {
    if let Some(refusal) = response::refuse_method(method, "GET,HEAD") {
        return refusal;
    }
    match list(credentials).await {
        Ok(members) => {
            let mut urls: Vec<String> = members.into_iter().flat_map(|member| member.client_urls).collect();
            urls.sort();
            page::text(urls.join(", ")).map(full_body)
        }
        Err(failure) => failure.response(),
    }
}

async fn list(credentials: &Credentials<'_>) -> Result<Vec<Member>, Failure> {
    Ok(credentials.permit(|who| who.may(Operation::Authenticated)).await?.view.roster().to_wire())
}

async fn get(credentials: &Credentials<'_>, name: &str) -> Result<Response<Body>, Failure> {
    let members = list(credentials).await?;
    let text = match name {
        "" => format!(r#"{{"members":[{}]}}"#, members.iter().map(to_json).collect::<Vec<_>>().join(",")),
        "leader" => {
            let id = credentials.handle.status().leader;
            let leader = members.iter().find(|member| MemberId(member.id) == id);
            to_json(leader.ok_or_else(|| Failure::new(StatusCode::SERVICE_UNAVAILABLE, "During election"))?)
        }
        _ => return Err(Failure::new(StatusCode::NOT_FOUND, "Not found")),
    };
    Ok(response::json(StatusCode::OK, text + "\n"))
}

async fn change(credentials: &Credentials<'_>, name: &str, request: Request<Body>) -> Result<Response<Body>, Failure> {
    let handle = credentials.handle;
    let method = request.method().clone();
    let id = match method {
        Method::POST => MemberId::NONE,
        _ => MemberId(syntax::go::number::parse_uint(name.as_bytes(), 16).map_err(|_| no_such_member(name))?),
    };
    let urls = if method == Method::DELETE {
        // The body is ignored, but must arrive.
        let body = response::read(request.into_body(), BODY_BYTES_MAX).await;
        body.map(|_| Vec::new()).map_err(|message| Failure::new(StatusCode::BAD_REQUEST, message))?
    } else {
        peer_urls(request).await?
    };
    if !urls.is_empty() {
        audited::describe(|details| details.text("peer_urls", &urls.join(",")));
    }
    // No later check would notice that this member lags.
    handle.linearizable().await.map_err(Error::from)?;
    credentials.permit(|who| who.may(Operation::Admin)).await?;
    let outcome = match method {
        Method::POST => handle.add_member(urls, NewRole::Voter).await.map(|added| Some(added.member)),
        Method::PUT => handle.update_member(id, urls).await.map(|_| None),
        _ => handle.remove_member(id).await.map(|_| None),
    };
    Ok(match outcome.map_err(|error| failure(handle, &method, id, error))? {
        Some(member) => {
            audited::describe(|details| details.text("member", &hex(member.id)));
            response::json(StatusCode::CREATED, to_json(&member) + "\n")
        }
        None => response::empty(StatusCode::NO_CONTENT),
    })
}

fn failure(handle: &Handle, method: &Method, id: MemberId, error: node::Error) -> Failure {
    match error {
        node::Error::Refused(Refusal::MemberExist) => Failure::new(StatusCode::CONFLICT, "membership: ID exists"),
        node::Error::Refused(Refusal::PeerUrlExist) => Failure::new(StatusCode::CONFLICT, "membership: peerURL exists"),
        node::Error::Refused(Refusal::MemberNotFound) => match method == Method::DELETE {
            true if handle.view().roster().is_removed(id) => {
                Failure::new(StatusCode::GONE, format!("Member permanently removed: {}", id.hex()))
            }
            _ => no_such_member(&id.hex()),
        },
        error => Error::from(error).into(),
    }
}

fn no_such_member(name: &str) -> Failure {
    Failure::new(StatusCode::NOT_FOUND, format!("No such member: {name}"))
}

/// Reads, validates and sorts the peer URLs of a request.
async fn peer_urls(request: Request<Body>) -> Result<Vec<String>, Failure> {
    #[derive(Deserialize)]
    struct Fields {
        // Go ignores the case of names.
        #[serde(rename = "peerURLs", alias = "PeerURLs", alias = "peerUrls", alias = "peerurls")]
        urls: Option<Vec<String>>,
    }
    let kind = response::content_type(request.headers());
    if kind != "application/json" {
        let message = format!("Bad Content-Type {kind}, accept application/json");
        return Err(Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
    }
    let bad = |message: String| Failure::new(StatusCode::BAD_REQUEST, message);
    let (body, _share) = response::read(request.into_body(), BODY_BYTES_MAX).await.map_err(bad)?;
    let fields: Fields = serde_json::from_slice(&body).map_err(|error| bad(error.to_string()))?;
    let urls: Result<Vec<Url>, _> = fields.urls.iter().flatten().map(|text| Url::parse(text)).collect();
    let mut urls = urls.map_err(|error| bad(error.to_string()))?;
    urls.sort();
    if urls.is_empty() { Err(bad("no valid URLs given".to_owned())) } else { Ok(url::to_strings(&urls)) }
}

fn to_json(member: &Member) -> String {
    let list = |urls: &[String]| urls.iter().map(string).collect::<Vec<_>>().join(",");
    let (id, name) = (hex(member.id), string(&member.name));
    let (peers, clients) = (list(&member.peer_urls), list(&member.client_urls));
    format!(r#"{{"id":"{id}","name":{name},"peerURLs":[{peers}],"clientURLs":[{clients}]}}"#)
}
