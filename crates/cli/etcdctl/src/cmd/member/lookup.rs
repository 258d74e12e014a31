//! Finds a member by its id or its name.

use cmdline::fail::{Failure, Result};
use cmdline::out;
use inspect::words::list;
use proto::etcdserverpb::{Member, MemberListRequest};
use syntax::go::number::parse_uint;

use crate::global::Session;
use crate::print::keys::name;

/// The help of the commands that take a member.
pub const ID_OR_NAME: &str = "The member is given by its id or its name.\n";

/// An argument with this many hexadecimal digits is an id. A shorter one, such as `db1`, may be a name.
const ID_DIGITS_MIN: usize = 14;

/// The id for an argument. `invalid` makes etcd's error for one that is no id, and here no name either.
pub async fn id_of(session: &Session, typed: &[u8], invalid: impl FnOnce(String) -> Failure) -> Result<u64> {
    let id = parse_uint(typed, 16).map_err(String::from);
    if typed.is_empty() || (id.is_ok() && typed.len() >= ID_DIGITS_MIN) {
        return id.map_err(invalid);
    }
    let members = match (session.timed().member_list(MemberListRequest { linearizable: true }).await, &id) {
        (Ok(response), _) => response.members,
        // The request for the id reports the refusal in its own words.
        (Err(quorate_client::Error::Status(_)), Ok(id)) => return Ok(*id),
        (Err(error), _) => return Err(error.into()),
    };
    let named: Vec<u64> =
        members.iter().filter(|member| member.name.as_bytes() == typed).map(|member| member.id).collect();
    match (named.as_slice(), id) {
        (_, Ok(id)) if named.is_empty() || members.iter().any(|member| member.id == id) => Ok(id),
        ([id], _) => Ok(*id),
        ([], id) => {
            let known = |member: &Member| match member.name.as_str() {
                "" => format!("{:x}, which has not started", member.id),
                known => known.to_owned(),
            };
            let known: Vec<String> = members.iter().map(known).collect();
            let text = format!("no member is called {}; the cluster has {}", name(typed), list(&known));
            out::warning(&text);
            id.map_err(invalid)
        }
        (several, _) => {
            let ids: Vec<String> = several.iter().map(|id| syntax::hex(*id)).collect();
            let text =
                format!("several members are called {}; give the id of one of them: {}", name(typed), ids.join(", "));
            Err(Failure::arguments(text))
        }
    }
}
