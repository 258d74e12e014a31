//! Writes the container image: an OCI image layout in a tar file, with one layer.
//!
//! Paths, ports, user and default command are those of etcd's image. `deploy/Containerfile` repeats them.

use crate::archive::{Archive, gzip, sha256};
use crate::licenses;
use crate::release::{Release, VERSION};
use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

const CERTIFICATES: &str = "etc/ssl/certs/ca-certificates.crt";

const DIRECTORIES: [&str; 11] = [
    "etc",
    "etc/ssl",
    "etc/ssl/certs",
    "usr",
    "usr/local",
    "usr/local/bin",
    "usr/share",
    "usr/share/doc",
    "usr/share/doc/quorate",
    "var",
    "var/lib",
];

/// Every user may write to these. A new volume of Docker or Podman takes the mode of the directory that it covers.
const WRITABLE_DIRECTORIES: [&str; 3] = ["tmp", "var/etcd", "var/lib/etcd"];

/// The accounts of etcd's base image, which manifests may name.
const USERS: &str = "\
root:x:0:0:root:/:/sbin/nologin
nonroot:x:65532:65532:nonroot:/:/sbin/nologin
nobody:x:65534:65534:nobody:/:/sbin/nologin
";
const GROUPS: &str = "root:x:0:\nnonroot:x:65532:\nnobody:x:65534:\n";

/// The image. Its layer is also left in the directory of the build, for the Containerfile.
pub fn build(release: &Release, licenses: &str) -> Result<Vec<u8>> {
    let layer = layer(release, licenses)?;
    std::fs::write(release.directory.join("layer.tar"), &layer)?;
    let mut archive = Archive::new(release.time);
    archive.directory("blobs", 0o755)?;
    archive.directory("blobs/sha256", 0o755)?;
    let mut add_blob = |kind: &str, content: &[u8]| -> Result<(Value, String)> {
        let digest = sha256(content);
        let path = format!("blobs/sha256/{digest}");
        archive.file(&path, 0o644, content)?;
        let kind = format!("application/vnd.oci.image.{kind}");
        Ok((json!({ "mediaType": kind, "digest": format!("sha256:{digest}"), "size": content.len() }), path))
    };
    let (config, config_path) = add_blob("config.v1+json", config(release, &layer).to_string().as_bytes())?;
    let (layer, layer_path) = add_blob("layer.v1.tar+gzip", &gzip(&layer)?)?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config,
        "layers": [layer],
    });
    let (mut manifest, _) = add_blob("manifest.v1+json", manifest.to_string().as_bytes())?;
    // With the host `localhost`, a runtime that lacks the image never pulls another of this name from a public registry.
    let name = format!("localhost/quorate:{VERSION}");
    manifest["annotations"] = json!({ "org.opencontainers.image.ref.name": VERSION, "io.containerd.image.name": name });
    manifest["platform"] = json!({ "os": "linux", "architecture": release.architecture });
    let index =
        json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [manifest] });
    // `docker load` reads only this file, unless Docker stores its images in containerd.
    let docker = json!([{ "Config": config_path, "RepoTags": [name], "Layers": [layer_path] }]);
    let layout = json!({ "imageLayoutVersion": "1.0.0" });
    for (path, content) in [("oci-layout", layout), ("index.json", index), ("manifest.json", docker)] {
        archive.file(path, 0o644, content.to_string().as_bytes())?;
    }
    archive.finish()
}

fn config(release: &Release, layer: &[u8]) -> Value {
    let created = release.time.to_string();
    json!({
        "created": created,
        "os": "linux",
        "architecture": release.architecture,
        "config": {
            "User": "0",
            "Env": [
                "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                format!("SSL_CERT_FILE=/{CERTIFICATES}"),
                // A container can write there even if its root is read-only.
                "XDG_STATE_HOME=/dev/shm",
            ],
            "WorkingDir": "/var/lib/etcd",
            "ExposedPorts": { "2379/tcp": {}, "2380/tcp": {} },
            "Cmd": ["/usr/local/bin/etcd"],
            "Labels": {
                "org.opencontainers.image.title": "Quorate",
                "org.opencontainers.image.version": VERSION,
            },
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", sha256(layer))] },
        "history": [{ "created": created, "created_by": "cargo x dist" }],
    })
}

fn layer(release: &Release, licenses: &str) -> Result<Vec<u8>> {
    let mut layer = Archive::new(release.time);
    for path in DIRECTORIES {
        layer.directory(path, 0o755)?;
    }
    for path in WRITABLE_DIRECTORIES {
        layer.directory(path, 0o1777)?;
    }
    layer.programs("usr/local/bin", &release.program()?)?;
    for (path, content) in [
        ("etc/group", GROUPS),
        ("etc/passwd", USERS),
        (CERTIFICATES, &certificates()),
        ("usr/share/doc/quorate/LICENSE", licenses::OWN),
        ("usr/share/doc/quorate/THIRD-PARTY-LICENSES", licenses),
    ] {
        layer.file(path, 0o644, content.as_bytes())?;
    }
    layer.finish()
}

/// Mozilla's authorities in PEM. Those of the build machine are not used, because they may include private ones.
fn certificates() -> String {
    // 48 bytes make a line of 64 characters.
    let lines = |der: &[u8]| der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect::<String>();
    let block = |der: &[u8]| format!("-----BEGIN CERTIFICATE-----\n{}-----END CERTIFICATE-----\n", lines(der));
    webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().map(|der| block(der)).collect()
}
