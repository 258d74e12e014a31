//! The driver of `quorate-client` for `cargo x chaos --clients`. compat/clients/README.md describes the protocol.

use anyhow::{Context, Result, bail};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, ResponseHeader, WatchCreateRequest};
use quorate_client::{Bytes, Client, Config, Credentials, Tls};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);
const TTL_SECONDS: i64 = 10;

fn main() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _inside = runtime.enter();
    let shared = connect()?;
    for line in std::io::stdin().lines() {
        let (line, shared) = (line?, shared.clone());
        runtime.spawn(async move {
            let [call, command, key] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("bad command: {line}") };
            if let Err(error) = run(shared, call, command, key).await {
                println!("{call} error {:?}", error.to_string());
            }
        });
    }
    Ok(())
}

fn connect() -> Result<Client> {
    let mut config = Config::to(std::env::var("COMPAT_ENDPOINTS")?.split(','));
    config.tls = std::env::var_os("COMPAT_CACERT").map(|file| Tls::default().with_authorities(file));
    config.credentials = Some(Credentials::user("root", "secret"));
    config.timeout = Some(TIMEOUT);
    Ok(Client::new(config)?)
}

async fn run(shared: Client, call: &str, command: &str, key: &str) -> Result<()> {
    let ok = |number: i64, header: Option<ResponseHeader>| {
        println!("{call} ok {number} {}", header.unwrap_or_default().member_id);
    };
    // Calls take the members in turn, so the first stream of a new client would never begin at the first endpoint.
    let client = if command == "new" { connect()? } else { shared };
    let key = Bytes::from(key.to_owned());
    match command {
        "open" => ok(0, None),
        "put" | "new" => {
            let header = client.put(PutRequest { key, ..Default::default() }).await?.header;
            ok(header.context("the response has no header")?.revision, header);
        }
        "get" | "serializable" => {
            let serializable = command == "serializable";
            let response = client.range(RangeRequest { key, serializable, ..Default::default() }).await?;
            ok(response.kvs.first().map_or(0, |kv| kv.mod_revision), response.header);
        }
        "lease" => {
            let lease = client.lease_grant(LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 }).await?.id;
            let mut renewals = client.lease_keep_alive(lease);
            while let Some(renewal) = renewals.recv().await? {
                ok(lease, renewal.header);
            }
            bail!("the renewals have ended");
        }
        "watch" => {
            // The library skips the response `created`, so the event of a put confirms the creation.
            let start_revision = client.kv().put(&key, "").await?;
            let mut watcher = client.watch(WatchCreateRequest { key, start_revision, ..Default::default() });
            while let Some(response) = watcher.recv().await?.filter(|response| !response.canceled) {
                for kv in response.events.iter().filter_map(|event| event.kv.as_ref()) {
                    ok(kv.mod_revision, response.header);
                }
            }
            bail!("the watch has ended");
        }
        _ => bail!("unknown command {command}"),
    }
    Ok(())
}
