# promtool test rules monitoring/alerts_days_test.yml
# These cases span days. promtool evaluates every rule at each interval, which it sets for a whole file.
rule_files: [alerts.yml]
evaluation_interval: 30m

tests:
  - name: a second repair within a week, also after a restart
    interval: 1h
    input_series:
      - series: martlet_repairs_total{job="martlet", instance="once"}
        values: 0 1x220
      - series: martlet_repairs_total{job="martlet", instance="twice"}
        values: 0x9 1x9 0x9 1x190
    alert_rule_test:
      - eval_time: 20h
        alertname: MartletRepeatedRepairs
      - eval_time: 31h
        alertname: MartletRepeatedRepairs
        exp_alerts:
          - exp_labels: {job: martlet, instance: twice, severity: warning}
            exp_annotations: {summary: "martlet: twice has repaired its files repeatedly within 7 days. Check its disk."}
      - eval_time: 180h
        alertname: MartletRepeatedRepairs

  - name: confirmed backups
    interval: 1h
    input_series:
      # Every hour, the member sends a snapshot, which kvctl cannot write.
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-full", instance="a"}
        values: 0+3600x30
      - series: martlet_backup_timestamp_seconds{job="martlet-full", instance="a"}
        values: 0x30
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-saved", instance="a"}
        values: 0+3600x30
      - series: martlet_backup_timestamp_seconds{job="martlet-saved", instance="a"}
        values: 0+3600x30
    alert_rule_test:
      - alertname: MartletBackupMissing
        eval_time: 30h
        exp_alerts:
          - exp_labels: {job: martlet-full, severity: warning}
            exp_annotations: {summary: "martlet-full: no backup has been taken for 25 hours."}

  - name: backups
    interval: 1h
    input_series:
      # The only backup is taken in hour 10, and the member restarts in hour 12.
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-once", instance="a"}
        values: 0x9 36000x1 0x40
      - series: martlet_backup_timestamp_seconds{job="martlet-once", instance="a"}
        values: 0x9 36000x1 0x40
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-once", instance="b"}
        values: 0x52
      - series: martlet_backup_timestamp_seconds{job="martlet-once", instance="b"}
        values: 0x52
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-never", instance="a"}
        values: 0x52
      - series: martlet_backup_timestamp_seconds{job="martlet-never", instance="a"}
        values: 0x52
      - series: martlet_snapshot_sent_timestamp_seconds{job="martlet-hourly", instance="a"}
        values: 0+3600x52
      - series: martlet_backup_timestamp_seconds{job="martlet-hourly", instance="a"}
        values: 0+3600x52
      - series: kube_cronjob_created{namespace="never", cronjob="martlet-backup"}
        values: 0x5
      - series: kube_cronjob_created{namespace="hourly", cronjob="martlet-backup"}
        values: 0x5
      - series: kube_cronjob_status_last_successful_time{namespace="hourly", cronjob="martlet-backup"}
        values: 0+3600x5
    alert_rule_test:
      - {alertname: MartletBackupMissing, eval_time: 24h}
      - alertname: MartletBackupMissing
        eval_time: 34h
        exp_alerts:
          - exp_labels: {job: martlet-never, severity: warning}
            exp_annotations: {summary: "martlet-never: no backup has been taken for 25 hours."}
      - alertname: MartletBackupMissing
        eval_time: 36h
        exp_alerts:
          - exp_labels: {job: martlet-never, severity: warning}
            exp_annotations: {summary: "martlet-never: no backup has been taken for 25 hours."}
          - exp_labels: {job: martlet-once, severity: warning}
            exp_annotations: {summary: "martlet-once: no backup has been taken for 25 hours."}
      - {alertname: MartletBackupJobFails, eval_time: 2h}
      - alertname: MartletBackupJobFails
        eval_time: 4h
        exp_alerts:
          - exp_labels: {namespace: never, severity: warning}
            exp_annotations: {summary: "never: the CronJob martlet-backup has not succeeded for 3 hours."}
