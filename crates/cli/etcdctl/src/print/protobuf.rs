//! `--write-out=protobuf`: the encoded message, without a trailing newline.

use cmdline::fail::{Exit, Failure, Result};
use cmdline::format::unsupported;
use prost::Message;
use proto::etcdserverpb::{AuthUserAddResponse, ResponseHeader, WatchResponse};

use super::Answer;

/// The wire encoding of the response.
pub fn bytes(answer: &Answer) -> Result<Vec<u8>> {
    match answer {
        Answer::Get(response) => Ok(response.encode_to_vec()),
        Answer::Put(response) => Ok(response.encode_to_vec()),
        Answer::Delete(response) => Ok(response.encode_to_vec()),
        Answer::Txn(response) => Ok(response.encode_to_vec()),
        Answer::Watch(response) => Ok(watch(response).encode_to_vec()),
        Answer::Members(response) => Ok(response.encode_to_vec()),
        Answer::MemberAdd(response, _) => Ok(response.encode_to_vec()),
        Answer::MemberRemove(_, response) => Ok(response.encode_to_vec()),
        Answer::MemberUpdate(_, response) => Ok(response.encode_to_vec()),
        Answer::MemberPromote(_, response) => Ok(response.encode_to_vec()),
        Answer::Downgrade(_, response) => Ok(response.encode_to_vec()),
        Answer::MoveLeader(_, _, response) => Ok(response.encode_to_vec()),
        Answer::Alarms(response) => Ok(response.encode_to_vec()),
        Answer::User(_, response) => Ok(response.encode_to_vec()),
        Answer::Users(response) => Ok(response.encode_to_vec()),
        Answer::Role(_, response) => Ok(response.encode_to_vec()),
        Answer::Roles(response) => Ok(response.encode_to_vec()),
        // The responses to all changes have the same encoding.
        Answer::AuthChange(_, header) => Ok(AuthUserAddResponse { header: *header }.encode_to_vec()),
        Answer::Auth(response) => Ok(response.encode_to_vec()),
        // Go's client wraps these responses in types that encode only the header.
        Answer::Grant(response) => Ok(header(response.header)),
        Answer::KeepAlive(response) => Ok(header(response.header)),
        Answer::TimeToLive { response, .. } => Ok(header(response.header)),
        Answer::Leases(response) => Ok(header(response.header)),
        Answer::Revoke(..) => Err(no_wire_form("LeaseRevokeResponse")),
        Answer::Health(_) | Answer::Status(_) | Answer::HashKv(_) => Err(unsupported("protobuf")),
    }
}

/// The fields of a watch response that etcdctl prints.
fn watch(response: &WatchResponse) -> WatchResponse {
    WatchResponse { watch_id: 0, cancel_reason: String::new(), fragment: false, ..response.clone() }
}

fn header(header: Option<ResponseHeader>) -> Vec<u8> {
    header.unwrap_or_default().encode_to_vec()
}

fn no_wire_form(name: &str) -> Failure {
    let text = format!("marshal unsupported for type *clientv3.{name}");
    Failure::new(Exit::BadFeature, text)
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{LeaseGrantResponse, LeaseRevokeResponse, RangeResponse};

    use super::*;

    #[test]
    fn messages_are_raw() {
        let answer = Answer::Get(RangeResponse {
            header: Some(ResponseHeader { revision: 5, ..ResponseHeader::default() }),
            count: 1,
            ..RangeResponse::default()
        });
        assert_eq!(bytes(&answer).unwrap(), [0x0a, 2, 0x18, 5, 0x20, 1]);
    }

    #[test]
    fn lease_responses_encode_only_the_header() {
        let header = Some(ResponseHeader { revision: 5, ..ResponseHeader::default() });
        let granted = Answer::Grant(LeaseGrantResponse { header, id: 7, ..LeaseGrantResponse::default() });
        assert_eq!(bytes(&granted).unwrap(), [0x18, 5]);
        let failure = bytes(&Answer::Revoke(7, LeaseRevokeResponse::default())).unwrap_err();
        assert_eq!(failure.exit, Exit::BadFeature);
    }
}
