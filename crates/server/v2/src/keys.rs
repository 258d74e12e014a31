//! `/v2/keys`

use crate::access::{Credentials, Identified, Kind, Mode};
use crate::counts::Counts;
use crate::error::{Code, Error};
use crate::request::{self, Request, Write};
use crate::tree::{self, Lookup};
use crate::wait::{self, Filter};
use crate::{audited, listing, response, time, write};
use http::{Method, Response, StatusCode};
use net::page::Body;
use node::Unavailable;
use v2keys::{Action, Path};

/// A form is up to three times as long as its values. It may have a value and a previous value.
const FORM_FACTOR: usize = 6;

/// Answers a request for the node at `path`.
pub(crate) async fn answer(credentials: &Credentials<'_>, path: &[u8], request: http::Request<Body>) -> Response<Body> {
    if let Some(refusal) = response::refuse_method(request.method(), "HEAD,GET,PUT,POST,DELETE") {
        return refusal;
    }
    let response = serve(credentials, path, request).await.unwrap_or_else(|error| error.response());
    response::with_cluster_id(response, credentials.handle)
}

async fn serve(
    credentials: &Credentials<'_>,
    path: &[u8],
    request: http::Request<Body>,
) -> Result<Response<Body>, Error> {
    let handle = credentials.handle;
    let (head, body) = request.into_parts();
    // A body that is no form is ignored, but must arrive. An incomplete request changes nothing.
    let has_body = matches!(head.method, Method::PUT | Method::POST | Method::DELETE);
    let is_form =
        head.method != Method::DELETE && response::content_type(&head.headers) == "application/x-www-form-urlencoded";
    let bytes_max = handle.settings().max_request_bytes.saturating_mul(FORM_FACTOR);
    let form = if has_body { Some(response::read(body, bytes_max).await) } else { None };
    // A write holds its value while it waits for its turn.
    let (form, _share) = form.transpose().map_err(|cause| Error::new(Code::InvalidForm, cause))?.unzip();
    let form = form.filter(|_| is_form).unwrap_or_default();
    let request =
        request::parse(&head.method, path, &form, head.uri.query().unwrap_or_default().as_bytes(), time::now())?;
    drop(form);
    // Plain reads are refused too. They are the default, and a client stays with a member as long as it answers.
    if let Some(outage) = handle.outage_after_start().await
        && (outage != Unavailable::DiskFull || matches!(request, Request::Wait { .. }))
    {
        return Err(node::Error::from(outage).into());
    }
    let (response, index) = match request {
        Request::Get { path, is_recursive, is_quorum } => {
            let outcome = get(credentials, &path, is_recursive, is_quorum).await;
            handle.extension::<Counts>().gets.count(outcome.is_ok());
            outcome?
        }
        Request::Wait { path, is_recursive, index, is_stream } => {
            let filter = Filter { path, is_recursive };
            let who = credentials.permit(|who| filter.is_allowed(who)).await?;
            audited::read(handle, &filter.path, is_recursive);
            let started = who.view.revision();
            (wait::respond(credentials, who, filter, index, is_stream).await?, started)
        }
        Request::Write { write, omits_nodes } => change(credentials, &write, omits_nodes).await?,
    };
    Ok(response::with_indexes(response, handle, index))
}

async fn get(
    credentials: &Credentials<'_>,
    path: &Path,
    is_recursive: bool,
    is_quorum: bool,
) -> Result<(Response<Body>, i64), Error> {
    let handle = credentials.handle;
    if is_quorum {
        handle.linearizable().await?;
    }
    let may_read = |who: &Identified| {
        let node = || tree::node_at(&who.view, path, who.view.revision()).map_err(|fault| handle.fail(fault));
        match [Kind::Key, Kind::Directory].map(|kind| who.may_access(Mode::Read, path, kind)) {
            [key, dir] if key == dir => key,
            [_, dir] => node().is_ok_and(|node| node.is_none_or(|node| node.is_dir() == dir)),
        }
    };
    let Identified { view, caller, .. } = credentials.permit(may_read).await?;
    audited::read(handle, path, is_recursive);
    let flow = credentials.flow.with_user(&caller.user);
    let index = view.revision();
    let node = Lookup::new(handle, &view, path).and_then(Lookup::found).map_err(|error| error.at(index))?;
    Ok((listing::respond(handle, flow, view, node, is_recursive)?, index))
}

async fn change(
    credentials: &Credentials<'_>,
    write: &Write,
    omits_nodes: bool,
) -> Result<(Response<Body>, i64), Error> {
    audited::describe(|details| details.flag("recursive", write.is_recursive));
    let outcome = write::execute(credentials, write).await;
    credentials.handle.extension::<Counts>().of(write.action).count(outcome.is_ok());
    let change = outcome?;
    if write.is_in_order {
        audited::describe(|details| details.restart().key("put", change.node.path.text(), &[], None));
    }
    let is_created = matches!(change.action, Action::Set | Action::Create) && change.previous.is_none();
    let status = if is_created { StatusCode::CREATED } else { StatusCode::OK };
    let text = if omits_nodes { format!("{{\"action\":\"{}\"}}\n", change.action.name()) } else { change.to_json() };
    Ok((response::json(status, text), change.revision))
}
