//! A cluster with the certificates of tls.md and the user `root` of by-hand.md.

use testkit::Cluster;
use testkit::certificates::client_tls;
use testkit::manual::{self, Page};
use tls::Pair;

/// Creates the certificates in the directory of the page. Returns the lines for /etc/default/etcd.
pub async fn create_certificates(page: &Page) -> String {
    manual::require("openssl", "openssl");
    let [create, _, settings, _] = &page.commands("Use your own authority")[..] else { panic!("four blocks") };
    let client = create.lines().find(|line| line.contains("/CN=client")).expect("a certificate for a client");
    let root = client.replace("client", "root").replace("rootAuth", "clientAuth");
    page.run(&format!("{create}{root}\ncp * ..")).await;
    settings.clone()
}

/// Starts a planned cluster. The commands of the page log in with a password, and other clients with a certificate.
pub async fn start(mut cluster: Cluster) -> (Cluster, Page) {
    let mut page = Page::read(&cluster);
    let settings = create_certificates(&page).await;
    let file = |name: &str| cluster.directory.join(name).display().to_string();
    for member in &mut cluster.members {
        member.arguments.iter_mut().for_each(|argument| *argument = argument.replace("http:", "https:"));
        let settings = settings.replace("/etc/etcd/member", &file(&member.name)).replace("/etc/etcd/", &file(""));
        let settings = settings.lines().filter_map(|line| line.trim().split_once('='));
        member.environment.extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
        member.flags(&["--bcrypt-cost", "4"]);
        let pair = Pair { certificate: file("root.pem").into(), key: file("root-key.pem").into() };
        member.tls = Some(client_tls(file("ca.pem"), &pair));
    }
    let variables = [("CACERT", "ca.pem"), ("CERT", "client.pem"), ("KEY", "client-key.pem")];
    page.environment.extend(variables.map(|(name, value)| (format!("ETCDCTL_{name}"), file(value))));
    cluster.start_all();
    cluster.leader().await;
    page.run(&page.commands("Enable authentication")[0]).await;
    page.environment.push(("ETCDCTL_USER".to_owned(), "root:root-secret".to_owned()));
    (cluster, page)
}
