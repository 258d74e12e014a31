//! The SRV records of one name.

use crate::resolv_conf;
use domain::base::iana::{Rcode, Rtype};
use domain::base::{Name, Question};
use domain::rdata::Srv;
use domain::resolv::StubResolver;
use domain::resolv::stub::Answer;
use domain::resolv::stub::conf::{ResolvConf, ServerConf};
use std::cmp::Reverse;
use std::net::SocketAddr;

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
    for _ in 0..settings.options.attempts {
        for server in &settings.servers {
            match ask(settings, server, (name, Rtype::SRV).into()).await {
                Ok(answer) => {
                    let records = Some(usable_records(&answer)).filter(|records| !records.is_empty());
                    return records.ok_or_else(|| format!("{}: no such host", server.addr));
                }
                Err(reason) => failure = reason.to_string(),
            }
        }
    }
    Err(failure)
}

/// A DNS server gave no final response.
#[derive(Debug, thiserror::Error)]
#[error("{server}: {reason}")]
pub struct NoAnswer {
    server: SocketAddr,
    reason: String,
}

/// Asks one server.
///
/// # Errors
/// If there is no final response, so that the next server should be asked.
pub async fn ask(
    settings: &ResolvConf,
    server: &ServerConf,
    question: Question<&Name<Vec<u8>>>,
) -> Result<Answer, NoAnswer> {
    let one = ResolvConf { servers: vec![server.clone()], options: settings.options.clone() };
    let reason = match StubResolver::from_conf(one).query(question).await {
        Ok(answer) if is_referral(&answer) => "lame referral".to_owned(),
        Ok(answer) if matches!(answer.header().rcode(), Rcode::NOERROR | Rcode::NXDOMAIN) => return Ok(answer),
        Ok(answer) => format!("server misbehaving ({})", answer.header().rcode()),
        Err(error) => format!("no response ({error})"),
    };
    Err(NoAnswer { server: server.addr, reason })
}

/// An empty response of a server that neither has the zone nor recurses says nothing about the name.
fn is_referral(answer: &Answer) -> bool {
    let header = answer.header();
    header.rcode() == Rcode::NOERROR && !header.aa() && !header.ra() && answer.header_counts().ancount() == 0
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

#[cfg(test)]
mod tests {
    use super::*;
    use domain::base::{Header, Message, MessageBuilder};
    use domain::resolv::stub::conf::Transport;

    /// A server that answers with a record for each of `ports`.
    async fn server(ports: &'static [u16], edit: fn(&mut Header)) -> ServerConf {
        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut bytes = [0; 1500];
            while let Ok((length, client)) = socket.recv_from(&mut bytes).await {
                let query = Message::from_octets(&bytes[..length]).unwrap();
                let name = query.sole_question().unwrap().into_qname();
                let mut answer = MessageBuilder::new_vec().start_answer(&query, Rcode::NOERROR).unwrap();
                ports.iter().for_each(|port| answer.push((&name, 60, Srv::new(0, 0, *port, &name))).unwrap());
                edit(answer.header_mut());
                socket.send_to(&answer.finish(), client).await.unwrap();
            }
        });
        ServerConf::new(address, Transport::UdpTcp)
    }

    #[tokio::test]
    async fn an_empty_answer_is_final_only_with_authority_or_recursion() {
        let port_after = async |edit: fn(&mut Header)| {
            let servers = vec![server(&[], edit).await, server(&[2379], |_| {}).await];
            records(&ResolvConf { servers, ..ResolvConf::new() }, "a.test").await.map(|found| found[0].port)
        };
        assert_eq!(port_after(|_| {}).await, Ok(2379));
        assert_eq!(port_after(|header| header.set_rcode(Rcode::REFUSED)).await, Ok(2379));
        assert!(port_after(|header| header.set_aa(true)).await.unwrap_err().ends_with("no such host"));
        assert!(port_after(|header| header.set_ra(true)).await.unwrap_err().ends_with("no such host"));
    }
}
