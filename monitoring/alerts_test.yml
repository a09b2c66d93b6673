# promtool test rules monitoring/alerts_test.yml
# Each alert fires once here or in alerts_days_test.yml, and a cluster in order fires none.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a member that is down, and then a second one
    interval: 1m
    input_series:
      - series: up{job="martlet", instance="a"}
        values: 1x60
      - series: up{job="martlet", instance="b"}
        values: 1x30 0x30
      - series: up{job="martlet", instance="c"}
        values: 0x60
    alert_rule_test:
      - {eval_time: 19m, alertname: MartletMemberDown}
      - eval_time: 25m
        alertname: MartletMemberDown
        exp_alerts:
          - exp_labels: {job: martlet, severity: warning}
            exp_annotations:
              summary: "martlet: 1 member(s) are down or unreachable from their peers."
      - {eval_time: 30m, alertname: MartletNoQuorum}
      - eval_time: 40m
        alertname: MartletNoQuorum
        exp_alerts:
          - exp_labels: {job: martlet, severity: critical}
            exp_annotations:
              summary: "martlet: the cluster has no quorum and cannot accept writes."

  - name: learners neither make nor break a quorum
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: 1x40}
      - {series: 'up{job="etcd", instance="b"}', values: 1x20 0x20}
      - {series: 'up{job="etcd", instance="c"}', values: 0x40}
      - {series: 'up{job="etcd", instance="d"}', values: 1 0x19 1x20}
      - {series: 'up{job="etcd", instance="e"}', values: 1 0x19 1x20}
      - {series: 'etcd_server_is_learner{job="etcd", instance="d"}', values: 1 _x20 1x19}
      - {series: 'etcd_server_is_learner{job="etcd", instance="e"}', values: 1 _x20 1x19}
    alert_rule_test:
      - {eval_time: 15m, alertname: MartletNoQuorum}
      - eval_time: 30m
        alertname: MartletNoQuorum
        exp_alerts:
          - exp_labels: {job: etcd, severity: critical}
            exp_annotations:
              summary: "etcd: the cluster has no quorum and cannot accept writes."

  - name: all members are down
    interval: 1m
    input_series:
      - series: up{job="etcd", instance="a"}
        values: 0x10
    alert_rule_test:
      - eval_time: 5m
        alertname: MartletNoQuorum
        exp_alerts:
          - exp_labels: {job: etcd, severity: critical}
            exp_annotations:
              summary: "etcd: the cluster has no quorum and cannot accept writes."

  - name: a member that is up and out of the others' reach
    interval: 1m
    input_series:
      - series: etcd_network_peer_sent_failures_total{job="martlet", instance="a", To="c"}
        values: 0+60x40
      - series: etcd_network_peer_sent_failures_total{job="martlet", instance="a", To="b"}
        values: 0x40
    alert_rule_test:
      - eval_time: 30m
        alertname: MartletMemberDown
        exp_alerts:
          - exp_labels: {job: martlet, severity: warning}
            exp_annotations:
              summary: "martlet: 1 member(s) are down or unreachable from their peers."

  - name: leaders that come and go
    interval: 1m
    input_series:
      - series: etcd_server_has_leader{job="martlet", instance="a"}
        values: 1x10 0x10
      - series: etcd_server_leader_changes_seen_total{job="martlet", instance="a"}
        values: 1+1x30
    alert_rule_test:
      - {eval_time: 10m, alertname: MartletNoLeader}
      - eval_time: 15m
        alertname: MartletNoLeader
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: critical}
            exp_annotations: {summary: "martlet: a has no leader."}
      - eval_time: 30m
        alertname: MartletLeaderChanges
        exp_alerts:
          - exp_labels: {job: martlet, severity: warning}
            exp_annotations: {summary: "martlet: 15 leader changes in 15 minutes."}

  # The summaries print unrounded rates. With these inputs, neither Prometheus 2 nor 3 has a rounding error.
  - name: calls that fail, slow ones, and writes without an outcome
    interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Put", grpc_code="OK"}
        values: 0+420x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Put", grpc_code="Unavailable"}
        values: 0+60x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Lock", grpc_code="DeadlineExceeded"}
        values: 0+10x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Campaign", grpc_code="DeadlineExceeded"}
        values: 0+10x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Put", le="0.25"}
        values: 0x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Put", le="0.5"}
        values: 0+100x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Put", le="+Inf"}
        values: 0+100x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Authenticate", le="1"}
        values: 0+100x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Authenticate", le="+Inf"}
        values: 0+100x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Lock", le="1"}
        values: 0+100x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="s", grpc_method="Lock", le="+Inf"}
        values: 0+100x40
      - series: etcd_server_proposals_failed_total{job="martlet", instance="a"}
        values: 0+540x40
    alert_rule_test:
      - eval_time: 20m
        alertname: MartletCallsFail
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, grpc_service: s, grpc_method: Put, severity: warning}
            exp_annotations: {summary: "martlet: 12.5 % of Put requests fail on a."}
      - eval_time: 20m
        alertname: MartletManyCallsFail
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, grpc_service: s, grpc_method: Put, severity: critical}
            exp_annotations: {summary: "martlet: 12.5 % of Put requests fail on a."}
      - eval_time: 20m
        alertname: MartletCallsSlow
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, grpc_service: s, grpc_method: Put, severity: critical}
            exp_annotations: {summary: "martlet: the p99 latency of Put requests is 0.4975 s on a."}
      - eval_time: 40m
        alertname: MartletWritesFail
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: 9 proposals per second fail on a."}

  - name: an administrator's refused and slow requests are not critical
    interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.Auth", grpc_method="UserDelete", grpc_code="FailedPrecondition"}
        values: 0x9 1 2x30
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.Cluster", grpc_method="MemberRemove", grpc_code="Unavailable"}
        values: 0+1x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.Auth", grpc_method="RoleAdd", grpc_code="FailedPrecondition"}
        values: 0+60x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="etcdserverpb.Cluster", grpc_method="MemberPromote", le="1"}
        values: 0x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="etcdserverpb.Cluster", grpc_method="MemberPromote", le="2.5"}
        values: 0+1x40
      - series: grpc_server_handling_seconds_bucket{job="martlet", instance="a", grpc_type="unary", grpc_service="etcdserverpb.Cluster", grpc_method="MemberPromote", le="+Inf"}
        values: 0+1x40
    promql_expr_test:
      - expr: count by (alertname, grpc_method) (last_over_time(ALERTS[40m]))
        eval_time: 40m
        exp_samples:
          # Pending, and then firing.
          - {labels: '{alertname="MartletCallsFail", grpc_method="RoleAdd"}', value: 2}

  - name: failures at a low rate are critical, also those of logins
    interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0+3x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.Auth", grpc_method="Authenticate", grpc_code="Unavailable"}
        values: 0+3x40
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Range", grpc_code="FailedPrecondition"}
        values: 0+3x40
    promql_expr_test:
      - expr: count(ALERTS{alertname="MartletManyCallsFail", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: "{}", value: 3}

  - name: a member that falls behind
    interval: 1m
    input_series:
      - series: martlet_peer_lag_seconds{job="martlet", instance="a", To="b"}
        values: 0.05x30
      - series: martlet_peer_lag_seconds{job="martlet", instance="a", To="c"}
        values: 0+60x30
    alert_rule_test:
      - eval_time: 10m
        alertname: MartletMemberLags
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, To: c, severity: warning}
            exp_annotations: {summary: "martlet: the replication lag of member c is 600 s."}

  - name: a slow disk and a slow network
    interval: 1m
    input_series:
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="martlet", instance="a", le="1"}
        values: 0x30
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="martlet", instance="a", le="2"}
        values: 0+100x30
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="martlet", instance="a", le="+Inf"}
        values: 0+100x30
      - series: etcd_network_peer_round_trip_time_seconds_bucket{job="martlet", instance="a", To="b", le="0.2"}
        values: 0x30
      - series: etcd_network_peer_round_trip_time_seconds_bucket{job="martlet", instance="a", To="b", le="0.4"}
        values: 0+100x30
      - series: etcd_network_peer_round_trip_time_seconds_bucket{job="martlet", instance="a", To="b", le="+Inf"}
        values: 0+100x30
    alert_rule_test:
      - eval_time: 20m
        alertname: MartletDiskSlow
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: the p99 disk sync latency of a is 1.99 s."}
      - eval_time: 20m
        alertname: MartletDiskVerySlow
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: critical}
            exp_annotations: {summary: "martlet: the p99 disk sync latency of a is 1.99 s."}
      - eval_time: 20m
        alertname: MartletPeersSlow
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, To: b, severity: warning}
            exp_annotations: {summary: "martlet: the p99 round-trip time from a to member b is 0.398 s."}

  - name: space that runs out
    interval: 1m
    input_series:
      - series: etcd_server_quota_backend_bytes{job="martlet", instance="a"}
        values: 1000000000x60
      - series: etcd_mvcc_db_total_size_in_bytes{job="martlet", instance="a"}
        values: 600000000+10000000x36 960000000x24
      - series: martlet_history_bytes{job="martlet", instance="a"}
        values: 1000x60
      - series: martlet_disk_free_bytes{job="martlet", instance="a"}
        values: 1000x60
      - series: process_open_fds{job="martlet", instance="a"}
        values: 900x60
      - series: process_max_fds{job="martlet", instance="a"}
        values: 1000x60
      - series: martlet_alarm_active{job="martlet", instance="a", kind="corrupt"}
        values: 0x10 1x50
    alert_rule_test:
      - {eval_time: 40m, alertname: MartletQuotaNearlyUsed}
      - eval_time: 50m
        alertname: MartletQuotaNearlyUsed
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: critical}
            exp_annotations: {summary: "martlet: a uses 96 % of its quota; at 100 % it rejects writes."}
      - eval_time: 20m
        alertname: MartletQuotaSoonUsed
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: a will reach its quota within 4 hours, not counting history."}
      - eval_time: 12m
        alertname: MartletDiskNearlyFull
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: 1000 bytes are free on the disk of a."}
      - eval_time: 12m
        alertname: MartletManyOpenFiles
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: a has 900 open files and will soon reject connections."}
      - {eval_time: 9m, alertname: MartletDataDiffers}
      - eval_time: 12m
        alertname: MartletDataDiffers
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, kind: corrupt, severity: critical}
            exp_annotations: {summary: "martlet: a reports a corruption alarm: a member's data has diverged."}

  - name: certificates near their expiry
    interval: 1m
    input_series:
      # A day and half an hour, and 15 days.
      - series: martlet_certificate_expiration_timestamp_seconds{job="martlet", instance="a", use="peer"}
        values: 88200x60
      - series: martlet_certificate_expiration_timestamp_seconds{job="martlet", instance="a", use="peer-ca"}
        values: 1296000x60
    alert_rule_test:
      - alertname: MartletCertificateExpiresSoon
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, use: peer, severity: warning}
            exp_annotations: {summary: "martlet: the peer certificate of a expires within 14 days."}
      - {alertname: MartletCertificateExpiresVerySoon, eval_time: 10m}
      - alertname: MartletCertificateExpiresVerySoon
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, use: peer, severity: critical}
            exp_annotations: {summary: "martlet: the peer certificate of a expires within a day."}

  - name: a stalled disk, and client memory that is full for long, repeatedly or briefly
    interval: 1m
    input_series:
      - series: martlet_disk_stalled{job="martlet", instance="a"}
        values: 0 1 0 0 1x10
      - series: martlet_client_memory_bytes{job="martlet", instance="a"}
        values: 950x20
      - series: martlet_client_memory_limit_bytes{job="martlet", instance="a"}
        values: 1000x20
      - series: martlet_client_connections_evicted_total{job="martlet", instance="b"}
        values: 0+5x20
      - series: martlet_client_connections_evicted_total{job="martlet", instance="c"}
        values: 0x6 5x13
    alert_rule_test:
      - {alertname: MartletDiskStalled, eval_time: 1m}
      - alertname: MartletDiskStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: critical}
            exp_annotations: {summary: "martlet: the disk of a has stalled."}
      - {alertname: MartletClientMemoryFull, eval_time: 4m}
      - alertname: MartletClientMemoryFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: clients have exhausted the memory budget of a."}
          - exp_labels: {job: martlet, instance: b, severity: warning}
            exp_annotations: {summary: "martlet: clients have exhausted the memory budget of b."}

  - name: members that vanish from the targets, a lasting alarm, and clusters that are open
    interval: 1m
    input_series:
      - {series: 'up{job="martlet-gone", instance="a"}', values: 1x5 stale}
      - {series: 'up{job="martlet-moved", instance="a"}', values: 1x5 stale}
      - {series: 'up{job="martlet-moved", instance="b"}', values: 1x20}
      - {series: 'martlet_alarm_active{job="martlet-full", instance="a", kind="nospace"}', values: 1x20}
      - {series: 'martlet_alarm_active{job="martlet-freed", instance="a", kind="nospace"}', values: 1 0x20}
      - {series: 'martlet_auth_enabled{job="martlet-forgotten", instance="a"}', values: 0x20}
      - {series: 'martlet_users{job="martlet-forgotten", instance="a"}', values: 2x20}
      - {series: 'martlet_auth_enabled{job="martlet-emptied", instance="a"}', values: 1 0x20}
      - {series: 'martlet_users{job="martlet-emptied", instance="a"}', values: 2 0x20}
      - {series: 'martlet_auth_enabled{job="martlet-secured", instance="a"}', values: 1x20}
      - {series: 'martlet_users{job="martlet-secured", instance="a"}', values: 2x20}
      - {series: 'martlet_auth_enabled{job="martlet-open", instance="a"}', values: 0x20}
      - {series: 'martlet_users{job="martlet-open", instance="a"}', values: 0x20}
    alert_rule_test:
      - alertname: MartletNotScraped
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: martlet-gone, severity: critical}
            exp_annotations: {summary: "martlet-gone: Prometheus no longer finds any member."}
      - alertname: MartletNoSpace
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: martlet-full, severity: critical}
            exp_annotations: {summary: "martlet-full: the NOSPACE alarm is active, so writes are rejected."}
      - alertname: MartletAuthenticationOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: martlet-forgotten, severity: warning}
            exp_annotations: {summary: "martlet-forgotten: authentication is off, so anyone can read and write all keys."}
          - exp_labels: {job: martlet-emptied, severity: warning}
            exp_annotations: {summary: "martlet-emptied: authentication is off, so anyone can read and write all keys."}

  - name: logins
    interval: 1m
    input_series:
      - {series: 'martlet_failing_logins{job="martlet", instance="a", user="web-1"}', values: 5+10x20}
      - {series: 'martlet_failing_logins{job="martlet", instance="a", user="alice"}', values: _x8 5x4 stale}
    alert_rule_test:
      - alertname: MartletLoginsFail
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: martlet, user: web-1, severity: warning}
            exp_annotations: {summary: "martlet: the logins of web-1 keep failing."}

  - name: a cluster in order
    interval: 1m
    input_series:
      - series: up{job="martlet", instance="a"}
        values: 1x60
      - series: etcd_server_has_leader{job="martlet", instance="a"}
        values: 1x60
      - series: etcd_server_leader_changes_seen_total{job="martlet", instance="a"}
        values: 1x60
      - series: etcd_network_peer_sent_failures_total{job="martlet", instance="a", To="b"}
        values: 3x60
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Put", grpc_code="OK"}
        values: 0+1000x60
      - series: grpc_server_handled_total{job="martlet", instance="a", grpc_service="s", grpc_method="Put", grpc_code="Unavailable"}
        values: 0x60
      # History grows towards the quota; it yields by itself.
      - series: etcd_mvcc_db_total_size_in_bytes{job="martlet", instance="a"}
        values: 100000000+10000000x60
      - series: martlet_history_bytes{job="martlet", instance="a"}
        values: 0+10000000x60
      - series: etcd_server_quota_backend_bytes{job="martlet", instance="a"}
        values: 1000000000x60
      - series: martlet_disk_free_bytes{job="martlet", instance="a"}
        values: 90000000000x60
      - series: martlet_alarm_active{job="martlet", instance="a", kind="corrupt"}
        values: 0x60
    promql_expr_test:
      - {expr: ALERTS, eval_time: 60m}

  - name: a disk that has room now, but not for the next snapshots
    interval: 1m
    input_series:
      - series: etcd_mvcc_db_total_size_in_bytes{job="martlet", instance="a"}
        values: 500000000x20 1000000000x20
      - series: martlet_kept_changes_bytes{job="martlet", instance="a"}
        values: 1000x41
      - series: martlet_data_directory_bytes{job="martlet", instance="a"}
        values: 1500000000x41
      - series: martlet_disk_free_bytes{job="martlet", instance="a"}
        values: 2000000000x41
    alert_rule_test:
      - {eval_time: 20m, alertname: MartletDiskNearlyFull}
      - eval_time: 35m
        alertname: MartletDiskNearlyFull
        exp_alerts:
          - exp_labels: {job: martlet, instance: a, severity: warning}
            exp_annotations: {summary: "martlet: 2e+09 bytes are free on the disk of a."}

  - name: an unhealthy member
    interval: 1m
    input_series:
      - series: martlet_health_problem{job="martlet", instance="a", problem="data_directory_missing"}
        values: 0 1x10
      - series: martlet_health_problem{job="martlet", instance="b", problem="behind"}
        values: 0 0 0 0 1 0x6
    alert_rule_test:
      - alertname: MartletMemberUnhealthy
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: martlet, instance: a, problem: data_directory_missing}
            exp_annotations: {summary: "martlet: a is unhealthy: data_directory_missing."}

  - name: a stopped change whose instance restarts, a slow start, and a stalled change
    interval: 30s
    input_series:
      - series: martlet_rolling_changes_stopped{job="martlet", instance="a"}
        values: 0 1 1 1 0 1x10 0x40
      - series: martlet_rolling_changes_stopped{job="martlet", instance="b"}
        values: 0 1 1 1 0 1x10 0x40
      - series: martlet_rolling_changes_stalled{job="martlet", instance="a"}
        values: 1x10 0x10 2x9 0 2x19
    alert_rule_test:
      - alertname: MartletRollingChangeStopped
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: martlet}
            exp_annotations: {summary: "martlet: a change has stopped at 1 application(s) or reader(s). Run kvctl doctor."}
      - {alertname: MartletRollingChangeStopped, eval_time: 10m}
      - {alertname: MartletRollingChangeStalled, eval_time: 5m}
      - alertname: MartletRollingChangeStalled
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: martlet}
            exp_annotations: {summary: "martlet: the rolling change of 2 application(s) cannot proceed. Run kvctl doctor."}

  - name: a reader that comes back, and two that stay lost
    interval: 1m
    input_series:
      - {series: 'martlet_lost_readers{job="martlet", instance="a"}', values: 1x9 0x3 2x17}
      - {series: 'martlet_lost_readers{job="martlet", instance="b"}', values: 1x9 0x3 2x17}
    alert_rule_test:
      - {alertname: MartletLostReaders, eval_time: 16m}
      - alertname: MartletLostReaders
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: martlet}
            exp_annotations: {summary: "martlet: 2 reader(s) have vanished and may still serve old values. Run kvctl readers."}

  - name: agents that are down, cut off, refused a record, and unable to load a file
    interval: 1m
    input_series:
      - {series: 'up{job="kvagent", instance="a"}', values: 0x10}
      - {series: 'martlet_agent_store_up{job="kvagent", instance="b"}', values: 0x10}
      - {series: 'martlet_agent_file_in_step{job="kvagent", instance="b", file="/f"}', values: 0x10}
      - {series: 'martlet_agent_store_up{job="kvagent", instance="c"}', values: 1x10}
      - {series: 'martlet_agent_service_registered{job="kvagent", instance="c", service="web", id="c"}', values: 0x10}
      - {series: 'martlet_agent_file_in_step{job="kvagent", instance="c", file="/f"}', values: 0x10}
      - {series: 'martlet_agent_file_in_step{job="kvagent", instance="c", file="/busy"}', values: 0 0 1 0 0 1 0 0}
      - {series: 'martlet_agent_definition_errors{job="kvagent", instance="b"}', values: 0x10}
      - {series: 'martlet_agent_definition_errors{job="kvagent", instance="c"}', values: 2x10}
    alert_rule_test:
      - alertname: MartletAgentDefinitionInvalid
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvagent, instance: c}
            exp_annotations: {summary: "A service, template or port of c has an invalid definition. Run kvagent status there."}
      - {alertname: MartletNoQuorum, eval_time: 6m}
      - alertname: MartletAgentDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvagent, instance: a}
            exp_annotations: {summary: "The agent a is down, so its services are not registered and its files are not updated."}
      - alertname: MartletAgentNotRegistered
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvagent, instance: b}
            exp_annotations: {summary: "The agent b cannot register. Run kvagent status there."}
          - exp_labels: {severity: warning, job: kvagent, instance: c}
            exp_annotations: {summary: "The agent c cannot register. Run kvagent status there."}
      - alertname: MartletAgentFileNotLoaded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvagent, instance: c, file: /f}
            exp_annotations: {summary: "/f on c is not up to date and loaded. Run kvagent status there."}
