---
# Written by a role that shares one section between clients and members.
name: node1
data-dir: "DIR/role"
snapshot-count: 5000
initial-advertise-peer-urls: "https://127.0.0.1:PEER"
listen-peer-urls: "https://127.0.0.1:PEER"
advertise-client-urls: "https://127.0.0.1:CLIENT"
listen-client-urls: "https://127.0.0.1:CLIENT"
initial-cluster: "node1=https://127.0.0.1:PEER"
initial-cluster-token: k8s_etcd
initial-cluster-state: "new"
client-transport-security: &id001
  cert-file: 'CERT'
  key-file: 'KEY'
  trusted-ca-file: 'CA'
  client-cert-auth: yes
  auto-tls: no
peer-transport-security: *id001
strict-reconfig-check: True
quota-backend-bytes: 8589934592  # 8 GiB
auto-compaction-mode: revision
auto-compaction-retention: '1000'
max-request-bytes: 10485760
grpc-keepalive-interval: 600000000000
feature-gates: "InitialCorruptCheck=true,CompactHashCheck=true"
