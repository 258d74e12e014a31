//! Plans the console's uploads and undos with the code of `etcdctl load` and `revert`, as the caller. Nothing is
//! written here: the page shows the txns of a plan, sends them, and keeps their [`Record`].
//!
//! Both calls are a POST of a JSON object with a `key` that the caller may read ([`super::conversion`]). The bytes of
//! the file or the record follow that object. `console/api.d.ts` has the fields. A refusal has the status 200 and the
//! field `refusal`.

use super::caller::{Caller, REQUEST_TIMEOUT};
use super::conversion::{self, Base64};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use changes::guards::Refusal;
use changes::load::{Counts, Input, InputError, Leases, Plan, Prefixes};
use changes::{Change, Line, ObjectCheck, Reach, Record, Rehearsal, Risk, Scope, Undo, Writer};
use gateway::Gateway;
use grpc::HttpBody;
use http::Response;
use http::request::Parts;
use keyfile::File;
use net::page::{full_body, json};
use prost::Message;
use proto::etcdserverpb::RangeRequest;
use proto::methods::path;
use quorate_client::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

/// The paths below that of the console's API.
pub(super) const LOAD: &str = "/load";
pub(super) const UNDO: &str = "/undo";

/// The console reads no larger file, and writes none.
pub(super) const FILE_BYTES_MAX: usize = 6_000_000;
const KEYS_MAX: usize = 100_000;
/// The object before a file.
const OPTIONS_BYTES_MAX: usize = 64 << 10;
/// The keys and values of a plan. For an undo, that includes the current ones.
const PLAN_BYTES_MAX: usize = 32 << 20;
const TOO_LARGE: &str = "these changes are too large for the console. Use etcdctl load";

/// One plan is made at a time, because it takes several times the size of its file in memory.
static PLANNER: Semaphore = Semaphore::const_new(1);

/// The error is shown to the user.
type Result<T> = conversion::Result<T>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    #[serde(rename = "key")]
    _key: String,
    destination: Option<Base64>,
    prune: Option<Base64>,
    allows_partial_name: bool,
    changes_leased: bool,
    creates_leased: bool,
    /// The revision of a plan and a later one, or 0 for now. The answer then has only `missed`.
    revisions: Option<[String; 2]>,
}

pub(super) async fn answer(gateway: &Gateway, caller: Caller, head: Parts, body: HttpBody) -> Response<HttpBody> {
    let is_load = head.uri.path() == LOAD;
    let (body, share) = match conversion::admit(gateway, head, body, FILE_BYTES_MAX + OPTIONS_BYTES_MAX).await {
        Ok(admitted) => admitted,
        Err(refusal) => return *refusal,
    };

    let permit = PLANNER.acquire().await;
    let planned = caller.run(async move |client| {
        let _held = (permit, share);
        let mut fields = json!({});
        let txns =
            if is_load { load(&client, &body, &mut fields).await } else { undo(&client, &body, &mut fields).await };
        let txns = txns.unwrap_or_else(|refusal| {
            fields["refusal"] = refusal.to_string().into();
            String::new()
        });
        // A tree of all txns would take several times the memory of their text.
        format!(r#"{{"txns":[{txns}],{}"#, &fields.to_string()[1..])
    });
    planned.await.map_or_else(|cause| conversion::invalid(&cause), |answer| json(answer).map(full_body))
}

/// The object at the beginning of a body, and the bytes after it.
fn split(body: &[u8]) -> Result<(Options, &[u8])> {
    let mut values = serde_json::Deserializer::from_slice(body).into_iter();
    let first = values.next().ok_or("the body is empty")??;
    Ok((first, &body[values.byte_offset()..]))
}

fn base64(bytes: &[u8]) -> Value {
    BASE64_STANDARD.encode(bytes).into()
}

async fn load(client: &Client, body: &[u8], fields: &mut Value) -> Result<String> {
    let (options, mut text) = split(body)?;
    let file = File::read(&mut text)?;
    fields["prefix"] = file.prefix.as_deref().map_or(Value::Null, base64);

    let [destination, prune] = [options.destination, options.prune].map(|prefix| prefix.map(|it| it.0));
    if file.entries.len().max(count(client, prune.as_deref()).await?) > KEYS_MAX {
        return Err(format!("this concerns more than {KEYS_MAX} keys. Use etcdctl load").into());
    }
    if file.entries.len().saturating_mul(destination.as_ref().map_or(0, Vec::len)) > PLAN_BYTES_MAX {
        return Err(TOO_LARGE.into());
    }

    let prefixes = Prefixes { source: None, destination, prune, allows_partial_name: options.allows_partial_name };
    let input = Input::new(file, prefixes).inspect_err(|error| {
        if let InputError::Refused(refusal) = error {
            note_partial_name(refusal, fields);
        }
    })?;

    let leases = Leases { may_change: options.changes_leased, for_new_keys: options.creates_leased.then_some(0) };
    let revisions =
        options.revisions.map(|[planned, last]| Result::Ok((planned.parse()?, last.parse()?))).transpose()?;
    let revision = revisions.map_or(0, |(planned, _)| planned);
    let plan = Plan::make(client, &input, leases, revision, &mut |_| {}, &drop).await.inspect_err(|error| {
        if let changes::Error::Refused(refusal) = error {
            note_partial_name(refusal, fields);
        }
    })?;
    if let Some((_, last)) = revisions {
        fields["missed"] = plan.missed(client, last).await?.as_deref().map_or(Value::Null, base64);
        return Ok(String::new());
    }
    if !plan.nodes.is_empty() {
        return Err("this changes nodes of API version 2. Use etcdctl load, which checks them".into());
    }

    if plan.changes().map(|change| change.size_bytes()).sum::<usize>() > PLAN_BYTES_MAX {
        return Err(TOO_LARGE.into());
    }

    plan.objects.check().map_err(risk_refusal)?;

    let Counts { unchanged, protected, without_lease, expired, .. } = plan.counts;
    fields["identity"] = format!("{:x}", input.identity()).into();
    fields["revision"] = plan.revision.to_string().into();
    fields["unchanged"] = unchanged.into();
    fields["leased"] = (protected + without_lease + expired).into();
    fields["broken_json"] = plan.broken_json.iter().map(|key| base64(key)).collect();
    txns(client, plan.changes(), fields).await
}

/// The number of keys with a prefix.
async fn count(client: &Client, prefix: Option<&[u8]>) -> Result<usize> {
    let Some((key, range_end)) = prefix.map(|prefix| Scope::Prefix.range(prefix)) else { return Ok(0) };
    let request = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
    Ok(client.range(request).await?.count.try_into()?)
}

/// The page offers that choice only where it helps.
fn note_partial_name(refusal: &Refusal, fields: &mut Value) {
    fields["is_partial_name"] = matches!(refusal, Refusal::Neighbour { .. } | Refusal::Slash { .. }).into();
}

async fn undo(client: &Client, body: &[u8], fields: &mut Value) -> Result<String> {
    let (_, text) = split(body)?;
    let record =
        Record::parse(str::from_utf8(text)?).map_err(|line| format!("line {line} of the record is invalid"))?;
    let Undo { mut changes, changed_since } =
        Undo::plan(client, REQUEST_TIMEOUT, &record, PLAN_BYTES_MAX).await.inspect_err(|error| {
            fields["needs_etcdctl"] = matches!(error, changes::Error::TooLarge).into();
        })?;

    let leased = changes::drop_ended_leases(client, &mut changes, true).await?;
    fields["leased"] = (leased + changes::drop_ended_ttls(&mut changes, true)).into();
    fields["changed_since"] = changed_since.into();
    ObjectCheck::check_all(&changes).map_err(risk_refusal).inspect_err(|_| fields["needs_etcdctl"] = true.into())?;
    txns(client, changes.iter().cloned(), fields).await
}

fn risk_refusal(risk: Risk) -> String {
    format!("{risk}. If that does no harm, use etcdctl with --ignore-controllers")
}

/// The txns as the elements of an array. The cluster has accepted the size and the permissions of each.
async fn txns(
    client: &Client,
    changes: impl DoubleEndedIterator<Item = Change> + Clone,
    fields: &mut Value,
) -> Result<String> {
    let mut writer = Writer::new(client.clone(), 0, "written");
    writer.rehearse(changes.clone(), Rehearsal::All).await?;
    let reach = Reach::of(client, changes.clone().map(|change| change.key().clone())).await?;
    fields["record"] = reach.lines().map(|line| line.to_string()).collect::<String>().into();

    let mut changes = changes.peekable();
    let mut txns = Vec::new();
    while changes.peek().is_some() {
        let batch = writer.batch(&mut changes);
        let request = gateway::request_json(path::TXN, writer.txn(&batch).encode_to_vec().into());
        txns.push(format!(r#"{{"sent":{},"request":{request}}}"#, json!(Line::sent(&batch).to_string())));
    }
    Ok(txns.join(","))
}
