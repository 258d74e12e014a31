# A single member with the settings that most installations list, including those left at their defaults.

name: 'm1'
data-dir: DIR/m1
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
# 0 stands for 2 GiB.
quota-backend-bytes: 0

listen-peer-urls: http://127.0.0.1:PEER
listen-client-urls: http://127.0.0.1:CLIENT
listen-metrics-urls: http://127.0.0.1:METRICS
max-snapshots: 5
max-wals: 5
cors:

initial-advertise-peer-urls: http://127.0.0.1:PEER
advertise-client-urls: http://127.0.0.1:CLIENT

# Settings of etcd 3.5 and before.
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
proxy: 'off'
proxy-failure-wait: 5000
enable-v2: true
debug: false
log-package-levels:

initial-cluster: m1=http://127.0.0.1:PEER
initial-cluster-token: 'etcd-cluster-1'
initial-cluster-state: 'new'
strict-reconfig-check: true
enable-pprof: true

client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false

peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
  allowed-cn:
  allowed-hostname:

self-signed-cert-validity: 1
log-level: info
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
