//! Log messages about flags that contradict the data directory. As in etcd, the directory takes precedence.

use config::{Config, InitialCluster, Resolve};
use member::ids::MemberId;
use store::roster::{self, Member};
use syntax::Url;
use telemetry::logging::{Level, Record};

/// The log messages about ignored flags, given this member's id and the stored members.
///
/// The cluster token is not stored, but the ids of the initial members are derived from it and from their original peer
/// URLs. If all of those members were replaced or have new peer URLs, the right token is indistinguishable from a wrong
/// one. The message covers both cases.
pub fn records(config: &Config, me: MemberId, members: &[&Member], resolve: Resolve<'_>) -> Vec<Record> {
    // The member may have crashed before applying its first entries.
    if members.is_empty() {
        return Vec::new();
    }
    let is_given = |flag: &str| config.given_for_first_start.contains(&flag);
    let mut records = Vec::new();
    let token = config.initial_cluster_token.as_str();
    if is_given("initial-cluster-token") && !members.iter().any(|member| is_made_with(token, member)) {
        let record = record(Level::Warn, config, "initial-cluster-token", token);
        records.push(
            record.with("reason", "the cluster was created with a different token, or its peer URLs have changed"),
        );
    }
    if is_given("initial-advertise-peer-urls")
        && let Some(me) = members.iter().find(|member| member.id == me)
        && !config.is_advertised_with(&me.peer_urls, resolve)
    {
        let urls: Vec<String> = config.initial_advertise_peer_urls.iter().map(Url::to_string).collect();
        let urls = urls.join(",");
        let reason = format!(
            "according to the data directory, peers connect to this member at {}. If the cluster has not been updated yet, run \
             `etcdctl member update {:x} --peer-urls={}`. That needs a quorum: if a backup was restored with wrong URLs, \
             restore it again",
            sorted(me).join(","),
            me.id,
            syntax::shell_word(&urls)
        );
        records.push(record(Level::Warn, config, "initial-advertise-peer-urls", &urls).with("reason", reason));
    }
    // Membership changes routinely outdate this flag, so this is not a warning.
    if is_given("initial-cluster") && config.discovery.is_none() && !is_same(&config.initial_cluster, members) {
        let present: Vec<String> = members.iter().flat_map(|member| pairs(member)).collect();
        let record = record(Level::Info, config, "initial-cluster", &config.initial_cluster);
        records.push(record.with("reason", "the cluster has different members").with("members", present.join(",")));
    }
    records
}

fn record(level: Level, config: &Config, flag: &str, value: &str) -> Record {
    Record::new(level, "flag is ignored: the data directory already contains a member")
        .with("flag", flag)
        .with("value", value)
        .with("data-dir", config.data_dir.display().to_string())
}

fn is_made_with(token: &str, member: &Member) -> bool {
    roster::identity::member_id(&sorted(member), token, None) == member.id
}

fn sorted(member: &Member) -> Vec<String> {
    let mut urls = member.peer_urls.clone();
    urls.sort();
    urls
}

fn pairs(member: &Member) -> Vec<String> {
    sorted(member).iter().map(|url| format!("{}={url}", member.name)).collect()
}

/// Whether the flag lists exactly these members. A member that has not started yet has no name.
fn is_same(flag: &str, members: &[&Member]) -> bool {
    let Ok(InitialCluster { members: named }) = InitialCluster::parse(flag) else { return false };
    let has = |member: &&Member| {
        let urls = |urls: &Vec<Url>| urls.iter().map(Url::to_string).collect::<Vec<_>>();
        let mut matching = named.iter().filter(|(_, listed)| urls(listed) == sorted(member));
        matching.any(|(name, _)| member.name.is_empty() || *name == member.name)
    };
    named.len() == members.len() && members.iter().all(has)
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::Action;

    fn config(line: &str) -> Config {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        match config::parse(&arguments, &[]) {
            Ok(Action::Run(config, _)) => *config,
            other => panic!("{line}: {other:?}"),
        }
    }

    fn member(name: &str, port: u16, token: &str) -> Member {
        let peer_urls = vec![format!("http://127.0.0.1:{port}")];
        let id = roster::identity::member_id(&peer_urls, token, None);
        Member { id, name: name.to_owned(), peer_urls, client_urls: Vec::new(), is_learner: false }
    }

    fn ignored(line: &str, members: &[Member]) -> Vec<String> {
        let members: Vec<&Member> = members.iter().collect();
        let flag = |record: Record| record.fields[0].1.as_str().map(str::to_owned);
        records(&config(line), members.first().map_or(MemberId::NONE, |member| member.id), &members, &|_| Vec::new())
            .into_iter()
            .filter_map(flag)
            .collect()
    }

    const BOTH: &str = "--initial-cluster m1=http://127.0.0.1:1,m2=http://127.0.0.1:2";

    #[test]
    fn matching_flags_are_not_logged() {
        let members = [member("m1", 1, "t"), member("m2", 2, "t")];
        assert!(ignored(&format!("--initial-cluster-token t {BOTH}"), &members).is_empty());
        assert!(ignored("--name m1", &members).is_empty(), "unset flags are not reported");
        // This member was added later, so its id is derived from a timestamp. It has not started yet.
        let added = Member { id: MemberId(7), name: String::new(), ..member("", 3, "t") };
        let with = format!("--initial-cluster-token t {BOTH},m3=http://127.0.0.1:3");
        assert!(ignored(&with, &[members[0].clone(), members[1].clone(), added]).is_empty());
        assert!(ignored(&format!("--initial-cluster-token u {BOTH}"), &[]).is_empty(), "no members are stored yet");
    }

    #[test]
    fn contradicting_flags_are_logged() {
        let members = [member("m1", 1, "t"), member("m2", 2, "t")];
        assert_eq!(ignored("--initial-cluster-token u", &members), ["initial-cluster-token"]);
        assert_eq!(ignored(BOTH, &members[..1]), ["initial-cluster"]);
        assert_eq!(ignored("--initial-cluster garbage", &members), ["initial-cluster"]);
        // The token is right, but no member still has the peer URLs that its id was derived from.
        let moved = |at: usize, port| Member { id: members[at].id, ..member("m", port, "t") };
        assert_eq!(ignored("--initial-cluster-token t", &[moved(0, 3), moved(1, 4)]), ["initial-cluster-token"]);
        assert!(ignored("--initial-cluster-token t", &[moved(0, 3), members[1].clone()]).is_empty());
        let moved = "--initial-advertise-peer-urls http://127.0.0.1:9 --initial-cluster m1=http://127.0.0.1:9,m2=http://127.0.0.1:2";
        assert_eq!(ignored(moved, &members), ["initial-advertise-peer-urls", "initial-cluster"]);
        let renamed = [member("other", 1, "t"), member("m2", 2, "t")];
        assert_eq!(ignored(BOTH, &renamed), ["initial-cluster"]);
    }
}
