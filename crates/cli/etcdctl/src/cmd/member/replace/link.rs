//! The connection between the cluster and the new member, as metrics report it.
//!
//! The member list does not show it. A member publishes its name and client URLs only after it has joined, and serves
//! clients only after it has caught up.

use proto::etcdserverpb::Member;
use quorate_client::Client;

/// The state of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// No metrics are available.
    Unknown,
    /// The new member is not connected.
    Down,
    /// The new member is connected.
    Up,
    /// The leader is sending a snapshot.
    Snapshot {
        /// Bytes sent to the new member. etcd counts a snapshot only when it is complete.
        sent_bytes: u64,
        /// The size of the leader's data, which approximates that of the snapshot.
        size_bytes: u64,
    },
}

/// Reads the metrics of the leader or, if this machine cannot reach it, of a given endpoint.
pub async fn observe(client: &Client, members: &[Member], new: u64) -> Link {
    let Ok(status) = client.status().await else { return Link::Unknown };
    let leader = members.iter().filter(|member| member.id == status.leader);
    for url in leader.flat_map(|leader| client.preferred_urls(&leader.client_urls)).chain(client.endpoints()) {
        if let Ok(metrics) = async { client.at(url)?.metrics().await }.await {
            return parse(&metrics, new, status.db_size_in_use.unsigned_abs());
        }
    }
    Link::Unknown
}

fn parse(metrics: &str, new: u64, size_bytes: u64) -> Link {
    let value = |name: &str, label: &str| {
        let label = format!("{label}=\"{new:x}\"");
        let line = metrics.lines().find(|line| line.starts_with(name) && line.contains(&label));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).unwrap_or(0.0) as u64
    };
    if !metrics.contains("\netcd_server_id{") {
        // A proxy has answered.
        Link::Unknown
    } else if value("etcd_network_active_peers{", "Remote") == 0 {
        Link::Down
    } else if value("etcd_network_snapshot_send_inflights_total{", "To") == 0 {
        Link::Up
    } else {
        Link::Snapshot { sent_bytes: value("etcd_network_peer_sent_bytes_total{", "To"), size_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_show_the_state_of_each_peer() {
        let metrics = r#"etcd_network_active_peers{Local="1",Remote="a"} 1
etcd_network_active_peers{Local="1",Remote="ab"} 1
etcd_network_active_peers{Local="1",Remote="b"} 0
etcd_network_peer_sent_bytes_total{To="ab"} 8.5e+07
etcd_network_snapshot_send_inflights_total{To="a"} 0
etcd_network_snapshot_send_inflights_total{To="ab"} 1
etcd_server_id{server_id="1"} 1
"#;
        let snapshot = Link::Snapshot { sent_bytes: 85_000_000, size_bytes: 7 };
        assert_eq!([0xa, 0xab, 0xb, 0xc].map(|id| parse(metrics, id, 7)), [Link::Up, snapshot, Link::Down, Link::Down]);
        assert_eq!(parse("up 1\n", 0xa, 7), Link::Unknown);
    }
}
