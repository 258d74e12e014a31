use super::{client, exchange, new_authority, server, trust};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use tls::{Client, Server};

fn replace(path: &Path, with: &Path) {
    let fresh = path.with_extension("new");
    fs::copy(with, &fresh).unwrap();
    fs::rename(fresh, path).unwrap();
}

#[tokio::test]
async fn changed_certificates_and_cas_are_reloaded() {
    let directory = tempfile::tempdir().unwrap();
    let (old, pair) = new_authority(directory.path());
    let elsewhere = tempfile::tempdir().unwrap();
    let (new, renewed) = new_authority(elsewhere.path());
    let serving = Arc::new(Server::new(server(&old.certificate(), &pair)).unwrap());
    let before = Arc::new(Client::new(client(&old.certificate(), Some(&pair))).unwrap());
    assert_eq!(exchange(serving.clone(), before.clone(), "127.0.0.1").await.client.as_deref(), Ok("answer"));

    // Clients switch to the new CA before the server does.
    let both = [fs::read(old.certificate()).unwrap(), fs::read(new.certificate()).unwrap()].concat();
    let bundle = directory.path().join("bundle");
    fs::write(&bundle, both).unwrap();
    let after = Arc::new(Client::new(client(&bundle, Some(&renewed))).unwrap());
    let refused = exchange(serving.clone(), after.clone(), "127.0.0.1").await;
    assert!(refused.server.unwrap_err().contains("unknown authority"));
    replace(&old.certificate(), &bundle);
    assert_eq!(exchange(serving.clone(), after.clone(), "127.0.0.1").await.client.as_deref(), Ok("answer"));

    // The old pair stays in use until the key is replaced too.
    replace(&pair.certificate, &renewed.certificate);
    assert_eq!(exchange(serving.clone(), after.clone(), "127.0.0.1").await.client.as_deref(), Ok("answer"));
    replace(&pair.key, &renewed.key);
    assert_eq!(exchange(serving.clone(), after.clone(), "127.0.0.1").await.client.as_deref(), Ok("answer"));
    let strict = Arc::new(Client::new(client(&new.certificate(), Some(&renewed))).unwrap());
    assert_eq!(exchange(serving, strict, "127.0.0.1").await.client.as_deref(), Ok("answer"));
}

#[tokio::test]
async fn a_revoked_certificate_is_refused_once_the_list_changes() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let leaving = authority.sign("leaving", &[]).unwrap();
    let list = authority.revoke(&[]).unwrap();
    let mut settings = server(&authority.certificate(), &pair);
    settings.clients = Some(tls::Trust { revoked: Some(list), ..trust(&authority.certificate()) });
    let serving = Arc::new(Server::new(settings).unwrap());
    let known = Arc::new(Client::new(client(&authority.certificate(), Some(&leaving))).unwrap());
    assert_eq!(exchange(serving.clone(), known.clone(), "127.0.0.1").await.client.as_deref(), Ok("answer"));
    authority.revoke(&[&leaving]).unwrap();
    let outcome = exchange(serving, known, "127.0.0.1").await;
    assert!(outcome.server.as_ref().unwrap_err().contains("revoked"), "{outcome:?}");
    assert!(outcome.client.as_ref().unwrap_err().contains("the local certificate is revoked"), "{outcome:?}");
}

#[test]
fn expiry_is_reported_for_each_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let expiries = Server::new(server(&authority.certificate(), &pair)).unwrap().expiries();
    let reported: Vec<_> = expiries.iter().map(|expiry| (&expiry.file, expiry.subject.as_str())).collect();
    assert_eq!(reported, [(&pair.certificate, "CN=node"), (&authority.certificate(), "CN=test authority")]);
}
