# Alert rules for Prometheus. They select the scrape jobs whose name has "martlet" or "etcd" in it.
# docs/guides/troubleshooting.md#alerts gives the action for each alert.
groups:
  - name: martlet
    rules:
      - alert: MartletMemberDown
        expr: |
          count by (job) (up{job=~".*(martlet|etcd).*"} == 0) > 0
          or
          count by (job) (
            sum by (job, To) (
              rate(etcd_network_peer_sent_failures_total{job=~".*(martlet|etcd).*"}[2m])
            ) > 0.01
          ) > 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} member(s) are down or unreachable from their peers."

      # Learners do not vote. One that is down is recognized by its last report, for a day.
      - alert: MartletNoQuorum
        expr: |
          avg by (job) (
            up{job=~".*(martlet|etcd).*"}
            unless on (job, instance)
            last_over_time(etcd_server_is_learner{job=~".*(martlet|etcd).*"}[1d]) == 1
          ) <= 0.5
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the cluster has no quorum and cannot accept writes."

      # Service discovery drops the targets of pods that are gone, which silences all other alerts.
      - alert: MartletNotScraped
        expr: |
          count by (job) (last_over_time(up{job=~".*(martlet|etcd).*"}[1d]))
          unless count by (job) (up{job=~".*(martlet|etcd).*"})
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: Prometheus no longer finds any member."

      - alert: MartletNoLeader
        expr: etcd_server_has_leader{job=~".*(martlet|etcd).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has no leader."

      - alert: MartletLeaderChanges
        expr: |
          max by (job) (
            increase(etcd_server_leader_changes_seen_total{job=~".*(martlet|etcd).*"}[15m])
          ) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} leader changes in 15 minutes."

      # A waiter's deadline only means that another client holds the lock. The alerts on requests need more than two
      # a minute, because a single one can be all the traffic of its method.
      - alert: MartletCallsFail
        expr: |
          100 * (
            sum by (job, instance, grpc_service, grpc_method) (
              rate(grpc_server_handled_total{
                job=~".*(martlet|etcd).*",
                grpc_code=~"Unknown|ResourceExhausted|FailedPrecondition|Internal|Unavailable|DataLoss|DeadlineExceeded"
              }[5m])
              unless rate(grpc_server_handled_total{grpc_method=~"Lock|Campaign", grpc_code="DeadlineExceeded"}[5m])
            ) > 2 / 60
          )
          / sum by (job, instance, grpc_service, grpc_method) (
            rate(grpc_server_handled_total{job=~".*(martlet|etcd).*"}[5m])
          ) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} % of {{ $labels.grpc_method }} requests fail on {{ $labels.instance }}."

      # An administrator's failed precondition, such as a role that already exists, is no outage at any rate.
      - alert: MartletManyCallsFail
        expr: |
          100 * (
            sum by (job, instance, grpc_service, grpc_method) (
              rate(grpc_server_handled_total{
                job=~".*(martlet|etcd).*",
                grpc_code=~"Unknown|ResourceExhausted|FailedPrecondition|Internal|Unavailable|DataLoss|DeadlineExceeded"
              }[5m])
              unless rate(grpc_server_handled_total{grpc_method=~"Lock|Campaign", grpc_code="DeadlineExceeded"}[5m])
              unless rate(grpc_server_handled_total{
                grpc_service=~"etcdserverpb.(Auth|Cluster|Maintenance)", grpc_code="FailedPrecondition"
              }[5m])
            ) > 2 / 60
          )
          / sum by (job, instance, grpc_service, grpc_method) (
            rate(grpc_server_handled_total{job=~".*(martlet|etcd).*"}[5m])
          ) > 5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} % of {{ $labels.grpc_method }} requests fail on {{ $labels.instance }}."

      # Hashing a password is slow by design, and a lock waits for its holder.
      - alert: MartletCallsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, instance, grpc_service, grpc_method, le) (
              rate(grpc_server_handling_seconds_bucket{
                job=~".*(martlet|etcd).*", grpc_type="unary",
                grpc_method!~"Defragment|Authenticate|UserAdd|UserChangePassword|Lock|Campaign"
              }[5m])
            )
          ) > 0.15
          and sum by (job, instance, grpc_service, grpc_method) (
            rate(grpc_server_handling_seconds_bucket{job=~".*(martlet|etcd).*", le="+Inf"}[5m])
          ) > 2 / 60
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the p99 latency of {{ $labels.grpc_method }} requests is {{ $value }} s on {{ $labels.instance }}."

      - alert: MartletPeersSlow
        expr: |
          histogram_quantile(0.99,
            rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(martlet|etcd).*"}[5m])
          ) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the p99 round-trip time from {{ $labels.instance }} to member {{ $labels.To }} is {{ $value }} s."

      - alert: MartletWritesFail
        expr: rate(etcd_server_proposals_failed_total{job=~".*(martlet|etcd).*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} proposals per second fail on {{ $labels.instance }}."

      - alert: MartletDiskSlow
        expr: |
          histogram_quantile(0.99,
            rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(martlet|etcd).*"}[5m])
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the p99 disk sync latency of {{ $labels.instance }} is {{ $value }} s."

      - alert: MartletDiskVerySlow
        expr: |
          histogram_quantile(0.99,
            rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(martlet|etcd).*"}[5m])
          ) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the p99 disk sync latency of {{ $labels.instance }} is {{ $value }} s."

      - alert: MartletDiskStalled
        expr: martlet_disk_stalled{job=~".*(martlet|etcd).*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} has stalled."

      # A stalled disk has the alert above.
      - alert: MartletMemberUnhealthy
        expr: martlet_health_problem{job=~".*(martlet|etcd).*", problem!="disk_stalled"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} is unhealthy: {{ $labels.problem }}."

      # increase() extrapolates, so its result is seldom whole. The counter starts at 0 with each process.
      - alert: MartletRepeatedRepairs
        expr: round(increase(martlet_repairs_total{job=~".*(martlet|etcd).*"}[7d])) >= 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has repaired its files repeatedly within 7 days. Check its disk."

      # A full budget stays above 7/8, or falls to 3/4 each time that connections are closed.
      - alert: MartletClientMemoryFull
        expr: |
          martlet_client_memory_bytes{job=~".*(martlet|etcd).*"}
          >= 0.75 * martlet_client_memory_limit_bytes{job=~".*(martlet|etcd).*"}
          or
          increase(martlet_client_connections_evicted_total{job=~".*(martlet|etcd).*"}[3m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: clients have exhausted the memory budget of {{ $labels.instance }}."

      - alert: MartletQuotaNearlyUsed
        expr: |
          100 * etcd_mvcc_db_total_size_in_bytes{job=~".*(martlet|etcd).*"}
          / etcd_server_quota_backend_bytes{job=~".*(martlet|etcd).*"} > 95
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} uses {{ $value }} % of its quota; at 100 % it rejects writes."

      - alert: MartletQuotaSoonUsed
        expr: |
          predict_linear(
            (
              etcd_mvcc_db_total_size_in_bytes{job=~".*(martlet|etcd).*"}
              - martlet_history_bytes{job=~".*(martlet|etcd).*"}
            )[4h:1m], 4 * 60 * 60
          ) > etcd_server_quota_backend_bytes{job=~".*(martlet|etcd).*"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} will reach its quota within 4 hours, not counting history."

      # The alarm can be active far below the quota, for a large write. A full disk fires MartletMemberUnhealthy.
      - alert: MartletNoSpace
        expr: max by (job) (martlet_alarm_active{job=~".*(martlet|etcd).*", kind="nospace"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the NOSPACE alarm is active, so writes are rejected."

      # Members that start empty have no users either.
      - alert: MartletAuthenticationOff
        expr: |
          max by (job) (martlet_auth_enabled{job=~".*(martlet|etcd).*"}) == 0
          and (
            max by (job) (martlet_users{job=~".*(martlet|etcd).*"}) > 0
            or max by (job) (max_over_time(martlet_auth_enabled{job=~".*(martlet|etcd).*"}[1d])) == 1
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: authentication is off, so anyone can read and write all keys."

      # A member reports a user until the failures pause for five minutes, so a few typos do not fire it.
      - alert: MartletLoginsFail
        expr: sum by (job, user) (martlet_failing_logins{job=~".*(martlet|etcd).*"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the logins of {{ $labels.user }} keep failing."

      - alert: MartletDataDiffers
        expr: martlet_alarm_active{job=~".*(martlet|etcd).*", kind="corrupt"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} reports a corruption alarm: a member's data has diverged."

      # The range outlasts the loss of the member that sent the backup. A new cluster has a day's grace.
      - alert: MartletBackupMissing
        expr: |
          time() - max_over_time(
            max by (job) (martlet_backup_timestamp_seconds{job=~".*(martlet|etcd).*"})[26h:1m]
          ) > 25 * 60 * 60
          and on (job)
          max_over_time(martlet_snapshot_sent_timestamp_seconds{job=~".*(martlet|etcd).*"}[1d] offset 25h)
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: no backup has been taken for 25 hours."

      # From kube-state-metrics. A job can also fail after its download, or never be scheduled.
      - alert: MartletBackupJobFails
        expr: |
          time() - max by (namespace) (
            kube_cronjob_status_last_successful_time{cronjob="martlet-backup"}
            or on (namespace)
            kube_cronjob_created{cronjob="martlet-backup"}
          ) > 3 * 60 * 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}: the CronJob martlet-backup has not succeeded for 3 hours."

      - alert: MartletCertificateExpiresSoon
        expr: |
          martlet_certificate_expiration_timestamp_seconds{job=~".*(martlet|etcd).*"} - time()
          < 14 * 24 * 60 * 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the {{ $labels.use }} certificate of {{ $labels.instance }} expires within 14 days."

      - alert: MartletCertificateExpiresVerySoon
        expr: |
          martlet_certificate_expiration_timestamp_seconds{job=~".*(martlet|etcd).*"} - time()
          < 24 * 60 * 60
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the {{ $labels.use }} certificate of {{ $labels.instance }} expires within a day."

      - alert: MartletMemberLags
        expr: martlet_peer_lag_seconds{job=~".*(martlet|etcd).*"} > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the replication lag of member {{ $labels.To }} is {{ $value }} s."

      # The data directory can grow to four times the data, plus 256 MiB.
      - alert: MartletDiskNearlyFull
        expr: |
          martlet_disk_free_bytes{job=~".*(martlet|etcd).*"} < 1024 * 1024 * 1024
          or martlet_disk_free_bytes{job=~".*(martlet|etcd).*"}
            < 4 * (etcd_mvcc_db_total_size_in_bytes + martlet_kept_changes_bytes) + 256 * 1024 * 1024
              - martlet_data_directory_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} bytes are free on the disk of {{ $labels.instance }}."

      - alert: MartletManyOpenFiles
        expr: |
          process_open_fds{job=~".*(martlet|etcd).*"}
          > 0.8 * process_max_fds{job=~".*(martlet|etcd).*"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value }} open files and will soon reject connections."

      # Every member reports the same counts. The minute covers the restart of an instance.
      - alert: MartletRollingChangeStopped
        expr: max by (job) (max_over_time(martlet_rolling_changes_stopped{job=~".*(martlet|etcd).*"}[1m])) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: a change has stopped at {{ $value }} application(s) or reader(s). Run kvctl doctor."

      # An ordinary slow start stalls a change for up to five minutes.
      - alert: MartletRollingChangeStalled
        expr: max by (job) (max_over_time(martlet_rolling_changes_stalled{job=~".*(martlet|etcd).*"}[1m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the rolling change of {{ $value }} application(s) cannot proceed. Run kvctl doctor."

      # A host that reboots is back sooner.
      - alert: MartletLostReaders
        expr: max by (job) (max_over_time(martlet_lost_readers{job=~".*(martlet|etcd).*"}[1m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} reader(s) have vanished and may still serve old values. Run kvctl readers."

  # The agents' job must have "kvagent" in its name, and neither "martlet" nor "etcd".
  - name: martlet-agents
    rules:
      - alert: MartletAgentDown
        expr: up{job=~".*kvagent.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The agent {{ $labels.instance }} is down, so its services are not registered and its files are not updated."

      - alert: MartletAgentNotRegistered
        expr: min by (job, instance) (martlet_agent_store_up or martlet_agent_service_registered) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The agent {{ $labels.instance }} cannot register. Run kvagent status there."

      # Without the store every file may be stale, which the alert above reports once.
      - alert: MartletAgentFileNotLoaded
        expr: martlet_agent_file_in_step == 0 unless on (job, instance) martlet_agent_store_up == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} is not up to date and loaded. Run kvagent status there."

      - alert: MartletAgentDefinitionInvalid
        expr: martlet_agent_definition_errors > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A service, template or port of {{ $labels.instance }} has an invalid definition. Run kvagent status there."
