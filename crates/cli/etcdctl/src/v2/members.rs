//! `member`: cluster membership through `/v2/members`.

use cmdline::fail::Result;
use cmdline::out;
use hyper::Method;
use serde_json::{Value, json};
use syntax::go;
use syntax::url::Url;

use super::cluster::{Cluster, Member, expect};
use super::error::{Error, refusal};
use super::http::Request;
use super::line::Line;
use super::settings::connect;

/// `member list`
pub async fn list(line: &Line) -> Result<()> {
    let [] = arguments(line, "No arguments accepted")?;
    let mut cluster = connect(line).await?;
    let members = cluster.members().await.map_err(refusal)?;
    let leader = call(&mut cluster, &Request::get("/v2/members/leader"), 200).await;
    let leader = Member::of(&leader.map_err(|error| refusal(format!("Failed to get leader:  {error}")))?);
    members.iter().try_for_each(|Member { id, name, peer_urls, client_urls }| {
        let (peers, clients, is_leader) = (peer_urls.join(","), client_urls.join(","), *id == leader.id);
        out::line(&match name.is_empty() {
            true => format!("{id}[unstarted]: peerURLs={peers}"),
            false => format!("{id}: name={name} peerURLs={peers} clientURLs={clients} isLeader={is_leader}"),
        })
    })
}

/// `member add`
pub async fn add(line: &Line) -> Result<()> {
    let [name, url] = arguments(line, "Provide a name and a single member peerURL")?;
    let mut cluster = connect(line).await?;
    let request = Request { method: Method::POST, body: body([&*url])?, ..Request::get("/v2/members") };
    let id = Member::of(&call(&mut cluster, &request, 201).await.map_err(refusal)?).id;
    out::line(&format!("Added member named {name} with ID {id} to cluster"))?;
    let mut pairs = Vec::new();
    for member in cluster.members().await.map_err(refusal)? {
        let name = if member.id == id { &name } else { &member.name };
        pairs.extend(member.peer_urls.iter().map(|url| format!("{name}={url}")));
    }
    let [name, pairs] = [name, pairs.join(",")].map(|text| go::quote(text.as_bytes()));
    out::line(&format!("\nETCD_NAME={name}\nETCD_INITIAL_CLUSTER={pairs}\nETCD_INITIAL_CLUSTER_STATE=\"existing\""))
}

/// `member remove`
pub async fn remove(line: &Line) -> Result<()> {
    let [id] = arguments(line, "Provide a single member ID")?;
    let mut cluster = connect(line).await?;
    let members = cluster.members().await;
    let members =
        members.map_err(|error| refusal(format!("Error while verifying ID against known members: {error}")))?;
    let id = id_of(&members, id)?;
    if members.iter().all(|member| member.id != id) {
        return Err(refusal(format!("Couldn't find a member in the cluster with an ID of {id}.")));
    }
    // 410 means that the member was removed before, for example by an attempt at another endpoint.
    let removed = cluster.send(&request(Method::DELETE, &id)).await;
    removed
        .and_then(|response| expect(if response.status == 410 { 410 } else { 204 }, response))
        .map_err(|error| refusal(format!("Received an error trying to remove member {id}: {error}")))?;
    out::line(&format!("Removed member {id} from cluster"))
}

/// `member update`
pub async fn update(line: &Line) -> Result<()> {
    let usage = "Provide an ID and a list of comma separated peerURL (0xabcd http://example.com,http://example1.com)";
    let [id, urls] = arguments(line, usage)?;
    let mut cluster = connect(line).await?;
    let body = body(urls.split(','))?;
    // The update reports a member that does not answer.
    let id = id_of(&cluster.members().await.unwrap_or_default(), id)?;
    let request = Request { body, ..request(Method::PUT, &id) };
    call(&mut cluster, &request, 204).await.map_err(refusal)?;
    out::line(&format!("Updated member with ID {id} in cluster"))
}

/// The id of the member with this name, or else the argument itself.
fn id_of(members: &[Member], typed: String) -> Result<String> {
    let named: Vec<&str> = members.iter().filter(|member| member.name == typed).map(|member| &*member.id).collect();
    match named.as_slice() {
        _ if typed.is_empty() || named.is_empty() || members.iter().any(|member| member.id == typed) => Ok(typed),
        [id] => Ok((*id).to_owned()),
        ids => {
            Err(refusal(format!("several members are called {typed}; give the id of one of them: {}", ids.join(", "))))
        }
    }
}

fn arguments<const N: usize>(line: &Line, otherwise: &str) -> Result<[String; N]> {
    let words: Vec<String> = line.arguments.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    words.try_into().map_err(|_| refusal(otherwise))
}

fn request(method: Method, id: &str) -> Request {
    Request { method, ..Request::get(&format!("/v2/members/{}", go::query::escape_value(id.as_bytes()))) }
}

fn body<'a>(urls: impl IntoIterator<Item = &'a str>) -> Result<Option<(&'static str, String)>> {
    let mut urls = urls.into_iter().map(|url| Url::parse(url).map_err(refusal)).collect::<Result<Vec<Url>>>()?;
    urls.sort();
    Ok(Some(("application/json", json!({ "peerURLs": syntax::url::to_strings(&urls) }).to_string())))
}

async fn call(cluster: &mut Cluster, request: &Request, status: u16) -> std::result::Result<Value, Error> {
    expect(status, cluster.send(request).await?)
}
