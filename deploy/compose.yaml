# A cluster of three members on one machine:
#
#   docker compose -f deploy/compose.yaml up --detach --wait
#   docker compose -f deploy/compose.yaml exec etcd1 etcdctl endpoint health --cluster
#
# TLS and authentication are off, so the client ports are published on 127.0.0.1 only.
name: quorate

x-member: &member
  image: localhost/quorate:0.1.0
  # The image is built or loaded locally.
  pull_policy: never
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # A member that stops gives its requests up to 10 seconds, which is all that the default allows.
  stop_grace_period: 30s
  healthcheck:
    # The image has no shell. Once authentication is enabled, this needs ETCDCTL_USER in the environment.
    test: [CMD, etcdctl, endpoint, health]
    interval: 5s
    timeout: 10s
    retries: 3
    start_period: 1m

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/etcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:2381
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  ETCD_AUTO_COMPACTION_RETENTION: 1h
  # The cluster begins only when all three run, so one remaining volume prevents a second, empty cluster.
  ETCD_STRICT_FIRST_START: "true"

services:
  etcd1:
    <<: *member
    # One service builds the image for all three.
    build:
      context: ..
      dockerfile: deploy/Containerfile
    environment:
      <<: *environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["etcd1:/var/lib/etcd"]

  etcd2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["etcd2:/var/lib/etcd"]

  etcd3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["etcd3:/var/lib/etcd"]

# A member whose volume is deleted cannot return. It has to be replaced: see docs/guides/repair.md.
volumes:
  etcd1:
  etcd2:
  etcd3:
