# Run with `promtool test rules rules_test.yaml`.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: No alert fires for a short outage, one election, one failed write, values below the limits, or no archiver
    interval: 1m
    input_series:
      - { series: 'up{job="etcd", instance="a"}', values: 1x9 0 1x19 }
      - { series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: 1x9 0 1x19 }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd", instance="a"}', values: 1x9 2x20 }
      - { series: 'etcd_server_proposals_failed_total{job="etcd", instance="a"}', values: 0x9 1x20 }
      - { series: 'etcd_debugging_server_alarms{job="etcd", instance="a", alarm_type="NOSPACE"}', values: 0x30 }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", instance="a"}', values: 79x30 }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd", instance="a"}', values: 100x30 }
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.064"}'
        values: 0+100x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.128"}'
        values: 0+100x30
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: 0+100x30 }
      - { series: 'etcd_server_healthcheck{job="etcd", instance="a", type="readyz", name="disk_space"}', values: 1x30 }
      - { series: 'process_open_fds{job="etcd", instance="a"}', values: 590x30 }
      - { series: 'process_max_fds{job="etcd", instance="a"}', values: 1000x30 }
      - { series: 'quorate_tls_certificate_not_after_seconds{job="etcd", instance="a"}', values: 1296000x30 }
      - { series: 'quorate_audit_lines_lost_total{job="etcd", instance="a"}', values: 7x30 }
      - { series: 'quorate_peer_other_histories{job="etcd", instance="a"}', values: 0x30 }
      - { series: 'quorate_index_memory_bytes{job="etcd", instance="a"}', values: 30x30 }
      - { series: 'quorate_memory_limit_bytes{job="etcd", instance="a"}', values: 0x30 }
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m
        exp_samples: []

  - name: Each problem of a running member fires its alert
    interval: 1m
    input_series:
      - { series: 'up{job="etcd", instance="a"}', values: 1x30 }
      - { series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: 1x30 }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd", instance="a"}', values: 0+1x30 }
      - { series: 'etcd_server_proposals_failed_total{job="etcd", instance="a"}', values: 0+1x30 }
      - { series: 'etcd_debugging_server_alarms{job="etcd", instance="a", alarm_type="NOSPACE"}', values: 1x30 }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", instance="a"}', values: 81x30 }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd", instance="a"}', values: 100x30 }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.064"}', values: 0+50x30 }
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.128"}'
        values: 0+100x30
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: 0+100x30 }
      - { series: 'etcd_server_healthcheck{job="etcd", instance="a", type="readyz", name="disk_space"}', values: 0x30 }
      - { series: 'process_open_fds{job="etcd", instance="a"}', values: 610x30 }
      - { series: 'process_max_fds{job="etcd", instance="a"}', values: 1000x30 }
      - { series: 'quorate_tls_certificate_not_after_seconds{job="etcd", instance="a"}', values: 1209600x30 }
      - { series: 'quorate_audit_lines_lost_total{job="etcd", instance="a"}', values: 0x9 1x20 }
      - { series: 'quorate_peer_other_histories{job="etcd", instance="a"}', values: 1x30 }
      - { series: 'quorate_index_memory_bytes{job="etcd", instance="a"}', values: 30x30 }
      - { series: 'quorate_memory_limit_bytes{job="etcd", instance="a"}', values: 100x30 }
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="EtcdLeaderChangesOften", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdWritesFail", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdAlarm", severity="critical"}', value: 1 }
          - { labels: '{alertname="EtcdOtherHistory", severity="critical"}', value: 1 }
          - { labels: '{alertname="EtcdQuotaNearlyUsed", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdIndexMemoryHigh", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdDiskSlow", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdDiskFull", severity="critical"}', value: 1 }
          - { labels: '{alertname="EtcdFileDescriptorsNearlyUsed", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdCertificateExpiring", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdAuditLinesLost", severity="warning"}', value: 1 }

  - name: A replica that stays behind fires once across a change of leader, and one that catches up fires nothing
    interval: 1m
    input_series:
      - { series: 'quorate_replica_lag_seconds{job="etcd", instance="a", replica="r1"}', values: 0+60x5 stale }
      - { series: 'quorate_replica_lag_seconds{job="etcd", instance="b", replica="r1"}', values: _x6 360+60x4 }
      - { series: 'quorate_replica_lag_seconds{job="etcd", instance="a", replica="r2"}', values: 0x3 50 50 0x5 }
    promql_expr_test:
      - expr: count by (alertname, replica) (last_over_time(ALERTS{alertstate="firing"}[10m]))
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="EtcdReplicaBehind", replica="r1"}', value: 1 }

  - name: A short-lived certificate fires only when its renewal is overdue, and its authority fires regardless
    interval: 1m
    input_series:
      - series: 'quorate_tls_certificate_not_after_seconds{job="etcd", instance="a", file="peer.pem", subject="m1"}'
        values: 1200+60x30
      - series: 'quorate_tls_certificate_renewal_due_seconds{job="etcd", instance="a", file="peer.pem"}'
        values: 0+60x30
      - series: 'quorate_tls_certificate_not_after_seconds{job="etcd", instance="a", file="ca.pem", subject="ca"}'
        values: 86400x30
      - series: 'quorate_tls_certificate_not_after_seconds{job="etcd", instance="b", file="peer.pem", subject="m2"}'
        values: 1200x30
      - series: 'quorate_tls_certificate_renewal_due_seconds{job="etcd", instance="b", file="peer.pem"}'
        values: 600x30
    promql_expr_test:
      - expr: count by (alertname, instance, file) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="EtcdCertificateExpiring", instance="a", file="ca.pem"}', value: 1 }
      - expr: count by (alertname, instance, file) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="EtcdCertificateExpiring", instance="a", file="ca.pem"}', value: 1 }
          - { labels: '{alertname="EtcdCertificateExpiring", instance="b", file="peer.pem"}', value: 1 }

  - name: Only the certificate of a client with less than a month left raises an alert
    interval: 1m
    input_series:
      - series: 'quorate_tls_client_certificate_not_after_seconds{job="etcd", instance="a", user="app"}'
        values: 2505600x10
      - series: 'quorate_tls_client_certificate_not_after_seconds{job="etcd", instance="a", user="root"}'
        values: 2678400x10
    promql_expr_test:
      - expr: count by (alertname, user) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="EtcdClientCertificateExpiresSoon", user="app"}', value: 1 }

  - name: Members fail one after the other, while another cluster has a leader and an unrelated job is down
    interval: 1m
    input_series:
      - { series: 'up{job="etcd", instance="a"}', values: 0x30 }
      - { series: 'up{job="etcd", instance="b"}', values: 1x9 0x20 }
      - { series: 'up{job="etcd", instance="c"}', values: 1x19 0x10 }
      - { series: 'etcd_server_has_leader{job="etcd", instance="b"}', values: 1x9 stale }
      - { series: 'etcd_server_has_leader{job="etcd", instance="c"}', values: 1x9 0x9 stale }
      - { series: 'up{job="etcd-events", instance="d"}', values: 1x30 }
      - { series: 'etcd_server_has_leader{job="etcd-events", instance="d"}', values: 1x30 }
      - { series: 'up{job="node", instance="e"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="a"}', value: 1 }
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="a"}', value: 1 }
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="b"}', value: 1 }
          - { labels: '{alertname="EtcdNoLeader", job="etcd", instance="c"}', value: 1 }
          - { labels: '{alertname="EtcdQuorumLost", job="etcd"}', value: 1 }
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="a"}', value: 1 }
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="b"}', value: 1 }
          - { labels: '{alertname="EtcdMemberDown", job="etcd", instance="c"}', value: 1 }
          - { labels: '{alertname="EtcdQuorumLost", job="etcd"}', value: 1 }

  - name: A repair before the first scrape fires for a day, and a member without repairs fires nothing
    interval: 1m
    input_series:
      - { series: 'quorate_last_repair_timestamp_seconds{job="etcd", instance="a", kind="wal"}', values: _x5 240x1450 }
      - { series: 'quorate_last_repair_timestamp_seconds{job="etcd", instance="b", kind="wal"}', values: 0x1455 }
    promql_expr_test:
      - expr: count by (alertname, instance, kind) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="EtcdMemberRepaired", instance="a", kind="wal"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 24h3m
        exp_samples:
          - { labels: '{alertname="EtcdMemberRepaired"}', value: 1 }
      - expr: ALERTS
        eval_time: 24h5m
        exp_samples: []

  - name: No alert fires for an archiver that starts and restarts, or for failed ones beside one that works
    interval: 1m
    input_series:
      - { series: 'up{job="etcd-archive", instance="a"}', values: 1x14 0x2 1x12 }
      - { series: 'quorate_archive_age_seconds{job="etcd-archive", instance="a"}', values: 0+60x3 2x10 stale _x2 2x12 }
      - series: 'quorate_archive_restorable_timestamp_seconds{job="etcd-archive", instance="a"}'
        values: 0x3 238+60x10 stale _x2 0 1138+60x11
      - { series: 'up{job="events-etcd-archive", instance="b"}', values: 1x30 }
      - { series: 'quorate_archive_age_seconds{job="events-etcd-archive", instance="b"}', values: 2x30 }
      - series: 'quorate_archive_restorable_timestamp_seconds{job="events-etcd-archive", instance="b"}'
        values: 1+60x30
      - { series: 'up{job="events-etcd-archive", instance="c"}', values: 1x30 }
      - { series: 'quorate_archive_age_seconds{job="events-etcd-archive", instance="c"}', values: 0+60x30 }
      - series: 'quorate_archive_restorable_timestamp_seconds{job="events-etcd-archive", instance="c"}'
        values: 0x30
      - { series: 'up{job="events-etcd-archive", instance="d"}', values: 0x30 }
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m
        exp_samples: []

  - name: An archive is stale if its age grows, and if its archiver restarts without ever storing a snapshot
    interval: 1m
    input_series:
      - { series: 'up{job="etcd-archive", instance="a"}', values: 1x15 }
      - { series: 'quorate_archive_age_seconds{job="etcd-archive", instance="a"}', values: 0+60x15 }
      - { series: 'quorate_archive_restorable_timestamp_seconds{job="etcd-archive", instance="a"}', values: 1x15 }
      - { series: 'up{job="events-etcd-archive", instance="b"}', values: 1x3 0 1x3 0 1x3 0 1 }
      - series: 'quorate_archive_age_seconds{job="events-etcd-archive", instance="b"}'
        values: 0+60x3 stale 0+60x3 stale 0+60x3 stale 0
      - series: 'quorate_archive_restorable_timestamp_seconds{job="events-etcd-archive", instance="b"}'
        values: 0x3 stale 0x3 stale 0x3 stale 0
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="EtcdArchiveStale", job="etcd-archive"}', value: 1 }
          - { labels: '{alertname="EtcdArchiveStale", job="events-etcd-archive"}', value: 1 }

  - name: An archiver that is down fires no alert on members, and one whose target has vanished fires for a day
    interval: 1m
    input_series:
      - { series: 'up{job="etcd-archive", instance="a"}', values: 0x1455 }
      - { series: 'up{job="events-etcd-archive", instance="b"}', values: 1x4 stale }
      - { series: 'quorate_archive_age_seconds{job="events-etcd-archive", instance="b"}', values: 2x4 stale }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="EtcdArchiverMissing", job="etcd-archive"}', value: 1 }
          - { labels: '{alertname="EtcdArchiverMissing", job="events-etcd-archive"}', value: 1 }
      - expr: count by (alertname, job) (ALERTS)
        eval_time: 24h10m
        exp_samples:
          - { labels: '{alertname="EtcdArchiverMissing", job="etcd-archive"}', value: 1 }

  - name: A lasting failure of an archiver fires once for all members until it ends, and a short one fires nothing
    interval: 1m
    input_series:
      - { series: 'quorate_archiver_failing{job="etcd", instance="a"}', values: 1x9 0x5 }
      - { series: 'quorate_archiver_failing{job="etcd", instance="b"}', values: 1x9 0x5 }
      - { series: 'quorate_archiver_failing{job="etcd", instance="c"}', values: 0x15 }
      - { series: 'quorate_archive_failing{job="etcd-archive", instance="d", source="retention"}', values: 1x9 0x5 }
      - { series: 'quorate_archive_failing{job="etcd-archive", instance="d", source="store"}', values: 0x4 1x3 0x6 }
    promql_expr_test:
      - expr: count by (alertname, job, source) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="EtcdArchiverFailing", job="etcd"}', value: 1 }
          - { labels: '{alertname="EtcdArchiverFailing", job="etcd-archive", source="retention"}', value: 1 }
      - expr: ALERTS
        eval_time: 12m
        exp_samples: []
