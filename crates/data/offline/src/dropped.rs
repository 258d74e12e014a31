//! Describes the entries that a member has kept when a leader replaced them.

use std::path::Path;

use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use raft::{Entry, EntryKind};
use serde_json::{Value, json};

use crate::Error;

/// The fields of requests that would give a reader of the output access to the cluster.
const CREDENTIALS: [&str; 3] = ["password", "hashedPassword", "simple_token"];

/// The field that an entry has only for a request of API version 2. It holds the request, or the method of a bare one.
#[derive(Message)]
struct V2 {
    #[prost(bytes = "vec", tag = "2")]
    field: Vec<u8>,
}

/// Passes each entry of a file `member/dropped-*` to `visit`, with its request in the JSON of the gateway. The member may
/// be running, because it never changes such a file.
///
/// # Errors
/// If the file cannot be read, is damaged, or is another kind of file.
pub fn dropped(file: &Path, mut visit: impl FnMut(Value)) -> Result<(), Error> {
    if file.exists() && !file.is_file() {
        return Err(Error::Refused(format!("{} is no file: name the files member/dropped-*", file.display())));
    }
    let bytes = std::fs::read(file).map_err(Error::file("open", file))?;
    let pool = DescriptorPool::decode(proto::FILE_DESCRIPTOR_SET).expect("the descriptors are complete");
    Ok(member::log::dropped::decode(&file.to_string_lossy(), &bytes.into(), |entry| visit(describe(&pool, &entry)))?)
}

fn describe(pool: &DescriptorPool, entry: &Entry) -> Value {
    let decode = |kind: &str, data: &[u8]| {
        let message = DynamicMessage::decode(pool.get_message_by_name(kind)?, data).ok()?;
        let options = SerializeOptions::new().use_proto_field_name(true);
        message.serialize_with_options(serde_json::value::Serializer, &options).ok()
    };
    let under = |name: &str, kind, data| decode(kind, data).map(|request| json!({ name: request }));
    let (data, v2) = (&entry.data[..], V2::decode(&entry.data[..]).unwrap_or_default().field);
    let request = match (entry.kind, v2.first()) {
        (EntryKind::ConfChange, _) => under("membership", "raftpb.ConfChange", data),
        (EntryKind::ConfChangeV2, _) => under("membership", "raftpb.ConfChangeV2", data),
        (EntryKind::Normal, None) => decode("etcdserverpb.InternalRaftRequest", data),
        (EntryKind::Normal, Some(b'A'..=b'Z')) => under("v2", "etcdserverpb.Request", data),
        (EntryKind::Normal, Some(_)) => under("v2", "etcdserverpb.Request", &v2),
    };
    let mut line = request.unwrap_or_else(|| json!({ "bytes": data.escape_ascii().to_string() }));
    for request in line.as_object_mut().into_iter().flat_map(|line| line.values_mut()).filter_map(Value::as_object_mut)
    {
        request.retain(|field, _| !CREDENTIALS.contains(&field.as_str()));
    }
    (line["index"], line["term"]) = (entry.index.0.into(), entry.term.0.into());
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::etcdserverpb::{AuthUserAddRequest, InternalAuthenticateRequest, InternalRaftRequest, Request};
    use raft::{Index, Term};

    fn described(kind: EntryKind, data: Vec<u8>) -> Value {
        let pool = DescriptorPool::decode(proto::FILE_DESCRIPTOR_SET).unwrap();
        describe(&pool, &Entry { kind, term: Term(2), index: Index(7), data: data.into() })
    }

    #[test]
    fn credentials_are_left_out() {
        let (name, secret) = (|| "app".into(), || "secret".into());
        let add = AuthUserAddRequest { name: name(), password: secret(), hashed_password: secret(), options: None };
        let login = InternalAuthenticateRequest { name: name(), password: secret(), simple_token: secret() };
        let request = InternalRaftRequest { auth_user_add: Some(add), authenticate: Some(login), ..Default::default() };
        assert_eq!(
            described(EntryKind::Normal, request.encode_to_vec()),
            json!({ "index": 7, "term": 2, "auth_user_add": { "name": "app" }, "authenticate": { "name": "app" } })
        );
    }

    #[test]
    fn every_kind_of_entry_is_shown() {
        let bare = Request { id: 1, method: "PUT".into(), val: "value".into(), ..Default::default() }.encode_to_vec();
        for data in [bare.clone(), V2 { field: bare }.encode_to_vec()] {
            assert_eq!(described(EntryKind::Normal, data)["v2"]["Val"], "value");
        }
        let change = proto::raftpb::ConfChange { node_id: 5, ..Default::default() };
        assert_eq!(described(EntryKind::ConfChange, change.encode_to_vec())["membership"]["node_id"], "5");
        assert_eq!(described(EntryKind::Normal, vec![0xff])["bytes"], "\\xff");
    }
}
