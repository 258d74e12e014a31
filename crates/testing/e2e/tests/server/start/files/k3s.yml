advertise-client-urls: https://127.0.0.1:CLIENT
client-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
data-dir: DIR/k3s
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
initial-advertise-peer-urls: https://127.0.0.1:PEER
initial-cluster: server-1-933c287a=https://127.0.0.1:PEER
initial-cluster-state: new
listen-client-http-urls: https://127.0.0.1:HTTP
listen-client-urls: https://127.0.0.1:CLIENT
listen-metrics-urls: http://127.0.0.1:METRICS
listen-peer-urls: https://127.0.0.1:PEER
log-outputs:
- stderr
logger: zap
name: server-1-933c287a
peer-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
snapshot-count: 10000
socket-options:
  reuse-address: true
  reuse-port: true
