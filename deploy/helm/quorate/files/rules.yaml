# `cargo x chart` copies this file from deploy/monitoring.
# Alerting rules for Prometheus. See docs/guides/monitoring.md.
# Each job whose name contains "etcd" is one cluster, and its targets are the members.
# The exception is a job whose name contains "etcd-archive". Its targets are the archivers of one cluster.
groups:
  - name: quorate
    rules:
      - alert: EtcdMemberDown
        expr: up{job=~".*etcd.*", job!~".*etcd-archive.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} does not respond to Prometheus.
          description: Check its machine and its log, and start it. Do not restart other members meanwhile.
          manual: docs/guides/repair.md

      # Counting the targets that are up would miss a network partition, and would count learners as voters.
      - alert: EtcdQuorumLost
        expr: >-
          count by (job) (up{job=~".*etcd.*", job!~".*etcd-archive.*"})
          unless on (job) etcd_server_has_leader{job=~".*etcd.*"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No reachable member of {{ $labels.job }} has a leader.
          description: >-
            Writes and linearizable reads fail without a quorum. Start the members that are down, with their data, and
            check the network between them. Do not restart the members that still run.
          manual: docs/guides/repair.md#the-majority-is-lost

      - alert: EtcdNoLeader
        expr: etcd_server_has_leader{job=~".*etcd.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has no leader.
          description: It serves only serializable reads. Check that the other members run, and that it can reach them.
          manual: docs/guides/availability.md#when-members-fail

      # The leader reports this, also while the replica is down or cut off. The alert outlasts a change of leader.
      - alert: EtcdReplicaBehind
        expr: max by (job, replica) (quorate_replica_lag_seconds{job=~".*etcd.*"}) > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The replica {{ $labels.replica }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind.
          description: >-
            Its watches and serializable reads are out of date, and it lacks the latest writes. `etcdctl doctor` shows
            whether it is down, cut off, or slow.
          manual: docs/guides/replicas.md#watch-the-lag

      - alert: EtcdLeaderChangesOften
        expr: increase(etcd_server_leader_changes_seen_total{job=~".*etcd.*"}[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} saw more than 3 leader changes in 15 minutes.
          description: >-
            Requests wait during each election. Look for restarts, a slow disk, a busy CPU, and round-trip times near
            --election-timeout.
          manual: docs/guides/availability.md#when-members-fail

      - alert: EtcdWritesFail
        expr: rate(etcd_server_proposals_failed_total{job=~".*etcd.*"}[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Writes to member {{ $labels.instance }} of {{ $labels.job }} fail repeatedly.
          description: Look for elections, a slow or full disk, and overload. Look up the errors that clients receive.
          manual: docs/reference/errors.md#at-run-time

      # Every member reports the alarms of all members.
      - alert: EtcdAlarm
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms{job=~".*etcd.*"}) > 0
        labels: { severity: critical }
        annotations:
          summary: The alarm {{ $labels.alarm_type }} is raised for member {{ $labels.server_id }} of {{ $labels.job }}.
          description: >-
            All members refuse puts. For NOSPACE, delete keys and compact the history. For CORRUPT, keep every data
            directory, and run `etcdctl doctor`.
          manual: docs/guides/repair.md

      - alert: EtcdOtherHistory
        expr: quorate_peer_other_histories{job=~".*etcd.*"} > 0
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} refuses a peer that has another history.
          description: >-
            Acknowledged writes may exist on only one side. Delete no data and replace no member. `etcdctl doctor` shows
            both histories, and a command for each choice.
          manual: docs/guides/repair.md#two-histories

      - alert: EtcdQuotaNearlyUsed
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"}
          / etcd_server_quota_backend_bytes{job=~".*etcd.*"} > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} uses more than 80 % of its quota.
          description: At 100 %, all members refuse puts. Delete keys and compact the history, or raise the quota.
          manual: docs/guides/repair.md#over-the-quota

      - alert: EtcdIndexMemoryHigh
        expr: quorate_index_memory_bytes{job=~".*etcd.*"} / (quorate_memory_limit_bytes{job=~".*etcd.*"} > 0) >= 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The index of member {{ $labels.instance }} of {{ $labels.job }} takes a quarter of its memory limit.
          description: The member can run out of memory under load. Raise the limit, or delete keys and compact the history.
          manual: docs/reference/memory.md#the-index

      - alert: EtcdDiskSlow
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of member {{ $labels.instance }} of {{ $labels.job }} is slow.
          description: >-
            The slowest 1 % of the syncs of its write-ahead log take {{ $value | humanizeDuration }} or longer. Move
            other load off the disk, or give the log a faster one.
          manual: docs/guides/maintenance.md#put-the-log-on-a-disk-of-its-own

      # Only a request to /readyz updates this metric.
      - alert: EtcdDiskFull
        expr: etcd_server_healthcheck{job=~".*etcd.*", type="readyz", name="disk_space"} == 0
        labels: { severity: critical }
        annotations:
          summary: The disk of member {{ $labels.instance }} of {{ $labels.job }} is full.
          description: The member refuses writes, and resumes when there is free space. Free some. Do not restart it.
          manual: docs/guides/repair.md#a-full-disk

      # A repair precedes the first scrape of a process, so the increase of a counter would miss it.
      - alert: EtcdMemberRepaired
        expr: time() - (quorate_last_repair_timestamp_seconds{job=~".*etcd.*"} > 0) < 86400
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has repaired its data ({{ $labels.kind }}).
          description: >-
            {{ if eq $labels.kind "possible-loss" }}This kind is no repair: acknowledged writes may be lost.
            {{ else }}Its disk may be failing. Check the kernel log, and replace the disk if repairs recur. {{ end }}
            `etcdctl doctor` has the details. This alert ends after 24 hours.
          manual: docs/guides/repair.md

      # A member reserves up to a third of a small limit for peers, metrics and files, so clients wait well below 100 %.
      - alert: EtcdFileDescriptorsNearlyUsed
        expr: process_open_fds{job=~".*etcd.*"} / process_max_fds{job=~".*etcd.*"} > 0.6
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} uses more than 60 % of its file descriptors.
          description: Near the limit, new clients wait. Look for a client that leaks connections, or raise the limit.
          manual: docs/reference/limits.md#open-files-and-threads

      # A certificate that its member issues counts only if the renewal is overdue. The 5 minutes cover a scrape's age.
      - alert: EtcdCertificateExpiring
        expr: >-
          quorate_tls_certificate_not_after_seconds{job=~".*etcd.*"} - time() < 14 * 86400
          unless ignoring (subject) quorate_tls_certificate_renewal_due_seconds{job=~".*etcd.*"} > time() - 300
        labels: { severity: warning }
        annotations:
          summary: A certificate of member {{ $labels.instance }} of {{ $labels.job }} has less than 14 days left.
          description: >-
            Connections that need an expired certificate are refused. Replace {{ $labels.subject }} in
            {{ $labels.file }}. No restart is needed. If the member issues it, its log says why the renewal fails.
          manual: docs/guides/certificates.md

      - alert: EtcdClientCertificateExpiresSoon
        expr: >-
          min by (job, user) (quorate_tls_client_certificate_not_after_seconds{job=~".*etcd.*"}) - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate of the user {{ $labels.user }} of {{ $labels.job }} has less than 30 days left.
          description: >-
            After its end, the client fails when it next connects. Give it a new certificate, and let it connect again.
          manual: docs/guides/certificates.md#renew-certificates

      - alert: EtcdAuditLinesLost
        expr: increase(quorate_audit_lines_lost_total{job=~".*etcd.*"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The audit log of member {{ $labels.instance }} of {{ $labels.job }} has lost lines.
          description: Some calls were served but not recorded. Check the free space and the speed of the file's disk.
          manual: docs/reference/audit-log.md#lost-lines

      # One working archiver is enough. The age begins at 0 in each process, so it would miss one that restarts again
      # and again before its first snapshot.
      - alert: EtcdArchiveStale
        expr: >-
          min by (job) (quorate_archive_age_seconds{job=~".*etcd-archive.*"}) > 300
          or max by (job) (
            max_over_time(quorate_archive_restorable_timestamp_seconds{job=~".*etcd-archive.*"}[5m])
          ) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The archive of {{ $labels.job }} is not up to date.
          description: >-
            Recent writes cannot be restored. The archiver's log says whether the store, the cluster or a snapshot
            fails. Do not restart it while the store is down, because it holds the changes that wait for their upload.
          manual: docs/guides/backup.md#alert-on-the-age

      # A failure of retention, or of one archiver beside another, leaves the archive up to date. Several members can
      # report the same failure.
      - alert: EtcdArchiverFailing
        expr: >-
          max by (job) (quorate_archiver_failing{job=~".*etcd.*"}) == 1
          or quorate_archive_failing{job=~".*etcd-archive.*"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: An archiver of {{ $labels.job }} keeps failing.
          description: >-
            `etcdctl doctor` or the archiver's log gives the cause. Do not restart it while the store is down, because
            it holds the changes that wait for their upload.
          manual: docs/troubleshooting.md#the-archiver-fails

      # The second operand covers a target that service discovery has dropped, such as a deleted pod.
      - alert: EtcdArchiverMissing
        expr: >-
          count by (job) (
            up{job=~".*etcd-archive.*"} or last_over_time(quorate_archive_age_seconds{job=~".*etcd-archive.*"}[1d])
          ) unless on (job) quorate_archive_age_seconds{job=~".*etcd-archive.*"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No archiver of {{ $labels.job }} responds to Prometheus.
          description: >-
            Writes are probably not backed up. Check its log, and start it. If you have removed the archiver and its
            target, this alert ends after 24 hours.
          manual: docs/guides/backup.md#alert-on-the-age
