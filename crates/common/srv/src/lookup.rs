//! The SRV records of one name.

use crate::resolv_conf;
use domain::base::Name;
use domain::base::iana::{Rcode, Rtype};
use domain::rdata::Srv;
use domain::resolv::StubResolver;
use domain::resolv::stub::Answer;
use domain::resolv::stub::conf::ResolvConf;
use std::cmp::Reverse;

/// The limit of `options attempts:N`, as in glibc.
const ATTEMPTS_MAX: usize = 5;

/// One SRV record.
pub struct Record {
    /// The target, without its final dot.
    pub host: String,
    pub port: u16,
    pub priority: u16,
    pub weight: u16,
}

/// The records of the first search name that has any, ordered by priority and weight. The error has the form of Go's.
pub async fn records(settings: &ResolvConf, name: &str) -> Result<Vec<Record>, String> {
    let mut failure = None;
    for candidate in resolv_conf::search_names(settings, name) {
        let Ok(parsed) = candidate.parse::<Name<Vec<u8>>>() else { continue };
        match query(settings, &parsed).await {
            Ok(records) => return Ok(records),
            Err(reason) if failure.is_none() || candidate == name => failure = Some(reason),
            Err(_) => {}
        }
    }
    Err(match failure {
        Some(reason) => format!("lookup {name} on {reason}"),
        None => format!("lookup {name}: invalid domain name"),
    })
}

/// Asks one server after the other until a response is final. The error is `SERVER: REASON`.
async fn query(settings: &ResolvConf, name: &Name<Vec<u8>>) -> Result<Vec<Record>, String> {
    let mut failure = String::new();
    for _ in 0..settings.options.attempts.clamp(1, ATTEMPTS_MAX) {
        for server in &settings.servers {
            let one = ResolvConf { servers: vec![server.clone()], options: settings.options.clone() };
            let reason = match StubResolver::from_conf(one).query((name, Rtype::SRV)).await {
                Ok(answer) if matches!(answer.header().rcode(), Rcode::NOERROR | Rcode::NXDOMAIN) => {
                    let records = Some(usable_records(&answer)).filter(|records| !records.is_empty());
                    return records.ok_or_else(|| format!("{}: no such host", server.addr));
                }
                Ok(answer) => format!("server misbehaving ({})", answer.header().rcode()),
                Err(error) => format!("no response ({error})"),
            };
            failure = format!("{}: {reason}", server.addr);
        }
    }
    Err(failure)
}

fn usable_records(answer: &Answer) -> Vec<Record> {
    let mut records = Vec::new();
    for record in answer.answer().into_iter().flat_map(|section| section.limit_to::<Srv<_>>()).map_while(Result::ok) {
        let data = record.data();
        let host = data.target().to_string().trim_end_matches('.').to_owned();
        if is_host_name(&host) {
            records.push(Record { host, port: data.port(), priority: data.priority(), weight: data.weight() });
        }
    }
    records.sort_by_key(|record| (record.priority, Reverse(record.weight), record.host.clone(), record.port));
    records
}

/// The root as a target means that the service is not offered. Other characters would change the meaning of a URL.
fn is_host_name(host: &str) -> bool {
    !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
