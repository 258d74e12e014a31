//! Sets up the real etcd on the hosts of a site, with the files, users and units that installers give it.

use super::Site;
use crate::system::System;
use crate::tools::command;
use std::fs;
use std::path::Path;
use testkit::command::succeed;

pub const THREE: [u8; 3] = [11, 12, 13];
/// Creates an authority and the certificates of hosts and of a client, all with RSA keys.
const CERTIFICATES: &str = r#"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=etcd-ca -days 999 -keyout ca-key.pem -out ca.pem
for name in 11 12 13 admin; do
    openssl req -newkey rsa:2048 -nodes -subj /CN=$name -keyout $name-key.pem -out request
    echo "subjectAltName=DNS:etcd.example.com,IP:127.0.0.1,IP:192.0.2.11,IP:192.0.2.12,IP:192.0.2.13" >extensions
    openssl x509 -req -in request -CA ca.pem -CAkey ca-key.pem -days 999 -extfile extensions -out $name.pem
done"#;
const CREDENTIALS: &str =
    "export ETCDCTL_CACERT=/root/pki/ca.pem ETCDCTL_CERT=/root/pki/admin.pem ETCDCTL_KEY=/root/pki/admin-key.pem";

/// The variables that place a member in a cluster of three.
fn variables(number: u8, scheme: &str) -> String {
    let url = |number: u8, port: u16| format!("{scheme}://192.0.2.{number}:{port}");
    let [client, peer] = [2379, 2380].map(|port| url(number, port));
    let cluster = THREE.map(|other| format!("etcd{other}={}", url(other, 2380))).join(",");
    format!(
        "ETCD_NAME=etcd{number}\nETCD_INITIAL_CLUSTER={cluster}\n\
         ETCD_LISTEN_CLIENT_URLS={client},{scheme}://127.0.0.1:2379\nETCD_ADVERTISE_CLIENT_URLS={client}\n\
         ETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n"
    )
}

/// The variables of mutual TLS at both ports.
fn security(authority: &str, certificate: &str, key: &str) -> String {
    let of = |port| {
        format!(
            "{port}_TRUSTED_CA_FILE={authority}\n{port}_CERT_FILE={certificate}\n{port}_KEY_FILE={key}\n\
             {port}_CLIENT_CERT_AUTH=true\n"
        )
    };
    ["ETCD", "ETCD_PEER"].map(of).concat()
}

fn write(host: &System, path: &str, text: &str) {
    fs::create_dir_all(host.path(path).parent().unwrap()).unwrap();
    fs::write(host.path(path), text).unwrap();
}

impl Site {
    /// Debian's package, with a later program in place of its etcd 3.4.
    pub(super) fn debian(&self, program: &Path) {
        for number in THREE {
            let host = self.host(number);
            host.run("dpkg -i etcd-server*.deb; systemctl stop etcd; rm -r /var/lib/etcd/default /usr/bin/etcd");
            fs::copy(program, host.path("/usr/bin/etcd")).unwrap();
            write(host, "/etc/default/etcd", &(variables(number, "http") + "DAEMON_ARGS='--max-txn-ops 200'\n"));
        }
        self.start_etcd("", "http");
    }

    /// etcd runs as root, and its files belong to another user.
    pub(super) fn kubespray(&self, program: &Path) {
        self.create_certificates();
        for number in THREE {
            let host = self.host(number);
            let [authority, certificate, key] = self.give_certificates(number, "/etc/ssl/etcd/ssl");
            let own =
                "ETCD_DATA_DIR=/var/lib/etcd\nETCD_PROXY=off\nETCD_AUTO_COMPACTION_RETENTION=8\nETCD_MAX_WALS=9\n";
            write(
                host,
                "/etc/etcd.env",
                &(variables(number, "https") + own + &security(&authority, &certificate, &key)),
            );

            let unit = "[Service]\nType=notify\nUser=root\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/local/bin/etcd\n\
                        NotifyAccess=all\nRestart=always\nLimitNOFILE=4096\n[Install]\nWantedBy=multi-user.target\n";
            write(host, "/etc/systemd/system/etcd.service", unit);
            fs::copy(program, host.path("/usr/local/bin/etcd")).unwrap();
            host.run("useradd -r etcd; install -d -m 700 -o etcd /var/lib/etcd; chown -R etcd /etc/ssl/etcd");
        }
        self.start_etcd(CREDENTIALS, "https");
    }

    /// A shell starts etcd, and the values have quotes.
    pub(super) fn autobase(&self, program: &Path) {
        self.create_certificates();
        for number in THREE {
            let host = self.host(number);
            let [authority, certificate, key] = self.give_certificates(number, "/etc/etcd/tls");
            let own = "ETCD_DATA_DIR=/var/lib/etcd\nETCD_ELECTION_TIMEOUT=5000\nETCD_HEARTBEAT_INTERVAL=1000\n";
            let text = variables(number, "https") + own + &security(&authority, &certificate, &key);
            let quoted = text.lines().map(|line| line.replacen('=', "=\"", 1) + "\"\n");
            write(host, "/etc/etcd/etcd.conf", &quoted.collect::<String>());

            let unit = "[Service]\nType=notify\nWorkingDirectory=/var/lib/etcd\nEnvironmentFile=-/etc/etcd/etcd.conf\n\
                        User=etcd\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/local/bin/etcd\"\n\
                        Restart=on-failure\nNice=1\n[Install]\nWantedBy=multi-user.target\n";
            write(host, "/etc/systemd/system/etcd.service", unit);
            fs::copy(program, host.path("/usr/local/bin/etcd")).unwrap();
            host.run("useradd -r etcd; install -d -m 700 -o etcd /var/lib/etcd; chown -R etcd /etc/etcd");
        }
        self.start_etcd(CREDENTIALS, "https");
    }

    /// Each member has a unit of another name, a user of its own, flags, relative paths and a setting of its own.
    pub(super) fn hand_written(&self, programs: [&Path; 3]) {
        for (number, program) in THREE.into_iter().zip(programs) {
            let host = self.host(number);
            let flag = |line: &str| {
                let (name, value) = line.split_once('=').unwrap();
                format!(" \\\n  --{} {value}", name["ETCD_".len()..].to_lowercase().replace('_', "-"))
            };
            let flags: String = variables(number, "http").lines().map(flag).collect();

            let unit = format!(
                "[Service]\nUser=kv\nWorkingDirectory=/home/kv\nExecStartPre=/bin/true\n\
                 ExecStart=/opt/etcd --wal-dir 'the log' --max-txn-ops 2{number}{flags}\n\
                 [Install]\nWantedBy=multi-user.target\n"
            );
            write(host, "/etc/systemd/system/kv.service", &unit);
            fs::copy(program, host.path("/opt/etcd")).unwrap();
            host.run("useradd -r -m kv; systemctl enable --now kv");
        }
        self.connect("", "http");
    }

    fn create_certificates(&self) {
        let directory = self.operator.path("/root/pki");
        fs::create_dir(&directory).unwrap();
        succeed(command("sh").args(["-ec", CERTIFICATES]).current_dir(directory), b"");
    }

    /// Returns the paths of the authority, the certificate and the key.
    fn give_certificates(&self, number: u8, directory: &str) -> [String; 3] {
        ["ca".to_owned(), number.to_string(), format!("{number}-key")].map(|name| {
            let path = format!("{directory}/{name}.pem");
            write(self.host(number), &path, &self.operator.run(&format!("cat pki/{name}.pem")));
            self.host(number).run(&format!("chmod 600 {path}"));
            path
        })
    }

    fn start_etcd(&self, credentials: &str, scheme: &str) {
        for number in THREE {
            self.host(number).run("systemctl daemon-reload; systemctl enable --now --no-block etcd");
        }
        self.connect(credentials, scheme);
    }

    /// Writes the file `client`, which sets etcdctl up as it was before the adoption, and a first key.
    fn connect(&self, credentials: &str, scheme: &str) {
        let endpoints = THREE.map(|number| format!("{scheme}://192.0.2.{number}:2379")).join(",");
        write(&self.operator, "/root/client", &format!("export ETCDCTL_ENDPOINTS={endpoints}\n{credentials}\n"));
        self.operator.retry(". ./client; etcdctl endpoint health");
        self.operator.run(". ./client; etcdctl put first kept");
    }
}
