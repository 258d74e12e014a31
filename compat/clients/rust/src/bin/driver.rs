//! The driver of `etcd-client` for `cargo x chaos --clients`. compat/clients/README.md describes the protocol.

use etcd_client::{Certificate, Client, ConnectOptions, GetOptions, ResponseHeader, TlsOptions};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const TIMEOUT: Duration = Duration::from_secs(5);
const TTL: Duration = Duration::from_secs(10);
/// The library picks a member at random for each stream. With few attempts, chance would decide whether a lease survives.
const RENEWAL_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(100);

static SHARED: OnceLock<Client> = OnceLock::new();

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn main() -> Result {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    for line in std::io::stdin().lines() {
        let line = line?;
        runtime.spawn(async move {
            let [call, command, key] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("bad command: {line}") };
            let result = match command {
                "lease" => lease(call).await,
                "watch" => watch(call, key).await,
                _ => timeout(TIMEOUT, unary(call, command, key)).await.unwrap_or_else(|late| Err(late.into())),
            };
            if let Err(error) = result {
                println!("{call} error {:?}", error.to_string());
            }
        });
    }
    Ok(())
}

fn ok(call: &str, number: i64, header: Option<&ResponseHeader>) {
    println!("{call} ok {number} {}", header.map_or(0, ResponseHeader::member_id));
}

async fn connect() -> Result<Client> {
    let mut options = ConnectOptions::new().with_user("root", "secret");
    if let Ok(authority) = std::env::var("COMPAT_CACERT") {
        options = options.with_tls(TlsOptions::new().ca_certificate(Certificate::from_pem(std::fs::read(authority)?)));
    }
    let endpoints = std::env::var("COMPAT_ENDPOINTS")?;
    Ok(Client::connect(endpoints.split(',').collect::<Vec<_>>(), Some(options)).await?)
}

async fn unary(call: &str, command: &str, key: &str) -> Result {
    let mut client = match command {
        "open" | "new" => connect().await?,
        _ => SHARED.get().ok_or("no client is open")?.clone(),
    };
    match command {
        "open" => {
            SHARED.get_or_init(|| client);
            ok(call, 0, None);
        }
        "put" | "new" => {
            let response = client.put(key, "", None).await?;
            ok(call, response.header().map_or(0, ResponseHeader::revision), response.header());
        }
        _ => {
            let options = (command == "serializable").then(|| GetOptions::new().with_serializable());
            let response = client.get(key, options).await?;
            ok(call, response.kvs().first().map_or(0, |kv| kv.mod_revision()), response.header());
        }
    }
    Ok(())
}

/// The library does not reopen a stream of renewals, so the application does.
async fn lease(call: &str) -> Result {
    let mut client = connect().await?;
    let lease = client.lease_grant(TTL.as_secs().try_into()?, None).await?.id();
    while renew(call, &mut client, lease).await.is_err() {
        sleep(RETRY_DELAY).await;
    }
    Err("the lease has expired".into())
}

/// Renews the lease on one stream, until it has expired or the stream fails.
async fn renew(call: &str, client: &mut Client, lease: i64) -> Result {
    let (mut keeper, mut renewals) = timeout(RENEWAL_TIMEOUT, client.lease_keep_alive(lease)).await??;
    loop {
        keeper.keep_alive().await?;
        let renewal = timeout(RENEWAL_TIMEOUT, renewals.message()).await??.ok_or("the stream has ended")?;
        if renewal.ttl() <= 0 {
            return Ok(());
        }
        ok(call, lease, renewal.header());
        sleep(TTL / 3).await;
    }
}

async fn watch(call: &str, key: &str) -> Result {
    let mut client = connect().await?;
    let mut stream = client.watch(key, None).await?;
    while let Some(response) = stream.message().await?.filter(|response| !response.canceled()) {
        if response.created() {
            ok(call, 0, response.header());
        }
        for kv in response.events().iter().filter_map(|event| event.kv()) {
            ok(call, kv.mod_revision(), response.header());
        }
    }
    Err("the watch has ended".into())
}
