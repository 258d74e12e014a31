# Start this member with: etcd --config-file etcd.yaml
name: "m1"
listen-client-urls: https://127.0.0.1:23790
advertise-client-urls: https://127.0.0.1:23790
listen-peer-urls: https://127.0.0.1:23791
initial-advertise-peer-urls: https://127.0.0.1:23791
# Serves /metrics and /health without a certificate.
#listen-metrics-urls: http://127.0.0.1:2381

# Once the cluster runs, set the state to existing. A member without data then never begins an empty cluster.
initial-cluster: "m1=https://127.0.0.1:23791"
initial-cluster-state: new

# Keep the following settings the same on all members, and in admin/common.yaml for new ones.
initial-cluster-token: cluster-23b8e10c5dfec795

# Relative paths start at the folder of this file.
paths-relative-to-file: true
data-dir: data

# The member writes the files in tls/, and renews them after half of their lifetime.
issued-cert-lifetime: 8760h
client-transport-security:
  issuer-file: authority/client-issuer.pem
  trusted-ca-file: authority/client-ca.pem
  cert-file: tls/server.pem
  key-file: tls/server-key.pem
  client-cert-auth: true
peer-transport-security:
  issuer-file: authority/peer-issuer.pem
  trusted-ca-file: authority/peer-ca.pem
  cert-file: tls/peer.pem
  key-file: tls/peer-key.pem
  client-cert-auth: true
  # Only members have certificates of this authority, so a peer may connect from any of its addresses.
  skip-client-san-verification: true

# Creates the user root and enables authentication, before the first client is served.
initial-auth: true
# Keeps one hour of history.
auto-compaction-retention: 1h
# A member that has lost its data joins again, and a new one gets its vote when it has caught up.
auto-rejoin: true
auto-promote-learners: true

# Continuous backup, by one member at a time.
#archive-location: /mnt/backup/etcd
#archive-args: [--retain=30d]

#audit-log: audit.log
#enable-log-rotation: true
