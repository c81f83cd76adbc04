# Run with `promtool test rules alerts.test.yml`. Each alert has a case in which it fires and one in which it must not.
# Most cases have no nodes, so they select `job!=""` to ignore the alert about that.
rule_files: [alerts.yml]
tests:
  - name: QuorateNodeDown fires
    interval: 1m
    input_series:
      - series: 'up{job="quorate",instance="a"}'
        values: 0x30
      - series: 'quorate_raft_has_leader{job="quorate",instance="b"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateNodeDown"}', value: 1 }]
  - name: QuorateNodeDown does not fire
    interval: 1m
    input_series:
      - series: 'up{job="quorate",instance="a"}'
        values: 1x30
      - series: 'quorate_raft_has_leader{job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateNoLeader fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate",instance="a"}'
        values: 0x30
      - series: 'quorate_raft_has_leader{job="quorate",instance="b"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateNoLeader"}', value: 1 }]
  - name: QuorateNoLeader does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate",instance="a"}'
        values: 1x19 0 1x9
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  # Counting the minutes in which an alert fired also detects an interruption.
  - name: QuorateNoLeader lasts while the survivor restarts, cannot be scraped, and vanishes
    interval: 1m
    input_series:
      - series: 'up{job="quorate",namespace="prod",instance="a"}'
        values: 1x14 0x9 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="a"}'
        values: 1x9 0x4 stale
      - series: 'up{job="quorate",namespace="prod",instance="b"}'
        values: 1x9 0x14 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="b"}'
        values: 1x9 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="c"}'
        values: _x60 1x20
    promql_expr_test:
      - expr: sum by (job, namespace) (count_over_time(ALERTS{alertname="QuorateNoLeader",alertstate="firing",instance=""}[3h]))
        eval_time: 80m
        exp_samples: [{ labels: '{job="quorate",namespace="prod"}', value: 49 }]
  - name: QuorateNoLeader finds dead clusters beside a healthy one, whatever the name of their job
    interval: 1m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="a"}'
        values: 1x30
      - series: 'quorate_raft_has_leader{job="quorate",namespace="staging",instance="a"}'
        values: 1x9 stale
      - series: 'quorate_raft_has_leader{job="billing",namespace="prod",instance="a"}'
        values: 1x9 stale
      - series: 'up{job="quorate-new",namespace="prod",instance="a"}'
        values: 0x30
      - series: 'up{job="unrelated",namespace="prod",instance="a"}'
        values: 0x30
    promql_expr_test:
      - expr: sum by (job, namespace) (count_over_time(ALERTS{alertname="QuorateNoLeader",alertstate="firing",instance=""}[3h]))
        eval_time: 30m
        exp_samples:
          - { labels: '{job="quorate",namespace="staging"}', value: 20 }
          - { labels: '{job="billing",namespace="prod"}', value: 20 }
          - { labels: '{job="quorate-new",namespace="prod"}', value: 30 }
  - name: QuorateNoLeader needs no target
    interval: 1m
    alert_rule_test:
      - alertname: QuorateNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No node of the cluster reports a leader.
              runbook: docs/reference/alerts.md#quoratenoleader
  - name: QuorateNoLeader forgets a removed cluster after a day
    interval: 4m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="a"}'
        values: 1x400
      - series: 'quorate_raft_has_leader{job="quorate",namespace="staging",instance="a"}'
        values: 1 stale
    promql_expr_test:
      - expr: count by (namespace) (ALERTS)
        eval_time: 23h
        exp_samples: [{ labels: '{namespace="staging"}', value: 1 }]
      - expr: count by (namespace) (ALERTS)
        eval_time: 25h
        exp_samples: []
  - name: QuorateNoLeader ignores a roll that changes the labels of the pods, and then a pod that is down
    interval: 1m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="2a",pod="q-2",revision="old"}'
        values: 1x4 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="2b",pod="q-2",revision="new"}'
        values: _x6 0 1x24
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="1a",pod="q-1",revision="old"}'
        values: 1x6 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="1b",pod="q-1",revision="new"}'
        values: _x7 0 1x23
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="0a",pod="q-0",revision="old"}'
        values: 1x7 stale
      - series: 'quorate_raft_has_leader{job="quorate",namespace="prod",instance="0b",pod="q-0",revision="new"}'
        values: _x8 0 1x5 stale
      - series: 'up{job="quorate",namespace="prod",instance="0b"}'
        values: _x8 1x6 0x15
    promql_expr_test:
      - expr: sum by (job, namespace) (count_over_time(ALERTS{alertname="QuorateNoLeader",alertstate="firing"}[3h]))
        eval_time: 30m
        exp_samples: []
  # A replica is in a crash loop, and the leader changes.
  - name: QuorateQuorumAtRisk fires
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",instance="a"}'
        values: stale _x5 1x4 stale 1 stale _x17
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",instance="b"}'
        values: stale _x12 1x3 stale 1x12
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateQuorumAtRisk"}', value: 1 }]
  # A rolling restart takes three minutes for each replica.
  - name: QuorateQuorumAtRisk does not fire
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",instance="a"}'
        values: stale _x10 1x5 stale _x13
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",instance="b"}'
        values: stale _x16 1x2 stale _x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateQuorumAtRisk follows the leader to a pod with other labels
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",namespace="prod",instance="a",node="x"}'
        values: 1x12 stale _x17
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",namespace="prod",instance="b",node="y"}'
        values: stale _x12 1x17
      - series: 'quorate_warning{code="QUORUM_AT_RISK",job="quorate",namespace="staging",instance="a"}'
        values: stale _x30
    promql_expr_test:
      - expr: sum by (job, namespace) (count_over_time(ALERTS{alertname="QuorateQuorumAtRisk",alertstate="firing"}[3h]))
        eval_time: 30m
        exp_samples: [{ labels: '{job="quorate",namespace="prod"}', value: 21 }]
  - name: QuorateTwoClusters fires
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="OTHER_CLUSTER",job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateTwoClusters"}', value: 1 }]
  - name: QuorateTwoClusters does not fire
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="OTHER_CLUSTER",job="quorate",instance="a"}'
        values: stale _x19 1 stale _x9
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateLeadershipFlapping fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_leader_changes_total{job="quorate",instance="a"}'
        values: 0+1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateLeadershipFlapping"}', value: 1 }]
  - name: QuorateLeadershipFlapping does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_leader_changes_total{job="quorate",instance="a"}'
        values: 1x10 2 3 4x17
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateSlowDisk fires
    interval: 1m
    input_series:
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="0.1"}'
        values: 0+90x30
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="1"}'
        values: 0+100x30
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="+Inf"}'
        values: 0+100x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateSlowDisk"}', value: 1 }]
  - name: QuorateSlowDisk does not fire
    interval: 1m
    input_series:
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="0.1"}'
        values: 0+100x30
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="1"}'
        values: 0+100x30
      - series: 'quorate_disk_write_duration_seconds_bucket{job="quorate",instance="a",le="+Inf"}'
        values: 0+100x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateDiskStalled fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_last_index{job="quorate",instance="a"}'
        values: 9x30
      - series: 'quorate_raft_durable_index{job="quorate",instance="a"}'
        values: 5x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateDiskStalled"}', value: 1 }]
  - name: QuorateDiskStalled does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_last_index{job="quorate",instance="a"}'
        values: 9+9x30
      - series: 'quorate_raft_durable_index{job="quorate",instance="a"}'
        values: 5+9x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateDiskSpaceLow fires
    interval: 1m
    input_series:
      - series: 'quorate_disk_free_bytes{job="quorate",instance="a"}'
        values: 149x30
      - series: 'quorate_disk_needed_bytes{job="quorate",instance="a"}'
        values: 100x30
      - series: 'quorate_disk_size_bytes{job="quorate",instance="a"}'
        values: 1000x30
      - series: 'quorate_disk_free_bytes{job="quorate",instance="b"}'
        values: 99x30
      - series: 'quorate_disk_needed_bytes{job="quorate",instance="b"}'
        values: 10x30
      - series: 'quorate_disk_size_bytes{job="quorate",instance="b"}'
        values: 1000x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateDiskSpaceLow"}', value: 2 }]
  - name: QuorateDiskSpaceLow does not fire
    interval: 1m
    input_series:
      - series: 'quorate_disk_free_bytes{job="quorate",instance="a"}'
        values: 151x30
      - series: 'quorate_disk_needed_bytes{job="quorate",instance="a"}'
        values: 100x30
      - series: 'quorate_disk_size_bytes{job="quorate",instance="a"}'
        values: 1500x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateMemberLagging fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_commit_index{job="quorate",instance="a"}'
        values: 5000x30
      - series: 'quorate_raft_peer_match_index{job="quorate",instance="a",peer="b"}'
        values: 10x30
      - series: 'quorate_raft_role{job="quorate",instance="a",role="leader"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateMemberLagging"}', value: 1 }]
  - name: QuorateMemberLagging does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_commit_index{job="quorate",instance="a"}'
        values: 5000x30
      - series: 'quorate_raft_peer_match_index{job="quorate",instance="a",peer="b"}'
        values: 4990x30
      - series: 'quorate_raft_role{job="quorate",instance="a",role="leader"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateMemberLagging ignores the view of a follower
    interval: 1m
    input_series:
      - series: 'quorate_raft_commit_index{job="quorate",instance="a"}'
        values: 5000x30
      - series: 'quorate_raft_peer_match_index{job="quorate",instance="a",peer="b"}'
        values: 10x30
      - series: 'quorate_raft_role{job="quorate",instance="a",role="leader"}'
        values: 0x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateNodeWarning fires
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="QUOTA_LOW",job="quorate",instance="a"}'
        values: 1x30
      - series: 'quorate_warning{code="CERTIFICATE_EXPIRING",job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateNodeWarning"}', value: 2 }]
  # A peer restarts.
  - name: QuorateNodeWarning does not fire
    interval: 1m
    input_series:
      - series: 'quorate_warning{code="LINK_BROKEN",job="quorate",instance="a"}'
        values: _x17 1x3 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  # One job fails at 1:00 and succeeds at 2:00. The other never succeeds. The values count the minutes of the alert.
  - name: QuorateBackupFailing fires
    interval: 1m
    input_series:
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="quorate-backup",instance="a"}'
        values: 0x59 3600x59 7200x59
      - series: 'kube_cronjob_status_last_successful_time{namespace="prod",cronjob="quorate-backup",instance="a"}'
        values: 60x120 7260x58
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="new-quorate-backup",instance="a"}'
        values: _x60 3600x59 7200x59
    promql_expr_test:
      - expr: sum by (cronjob) (count_over_time(ALERTS{alertname="QuorateBackupFailing",alertstate="firing"}[3h]))
        eval_time: 179m
        exp_samples:
          - { labels: '{cronjob="quorate-backup"}', value: 26 }
          - { labels: '{cronjob="new-quorate-backup"}', value: 85 }
  - name: QuorateBackupFailing does not fire
    interval: 1m
    input_series:
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="slow-quorate-backup",instance="a"}'
        values: 0x59 3600x59
      - series: 'kube_cronjob_status_last_successful_time{namespace="prod",cronjob="slow-quorate-backup",instance="a"}'
        values: _x29 1740x59 5340x30
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="daily-quorate-backup",instance="a"}'
        values: 0x119
      - series: 'kube_cronjob_status_last_successful_time{namespace="prod",cronjob="daily-quorate-backup",instance="a"}'
        values: 60x119
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="busy-quorate-backup",instance="a"}'
        values: 60+60x119
      - series: 'kube_cronjob_status_last_successful_time{namespace="prod",cronjob="busy-quorate-backup",instance="a"}'
        values: 50+60x119
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="postgres-backup",instance="a"}'
        values: 0x119
    promql_expr_test:
      - expr: sum by (cronjob) (count_over_time(ALERTS{alertname="QuorateBackupFailing",alertstate="firing"}[3h]))
        eval_time: 119m
        exp_samples: []
  - name: QuorateBackupFailing lasts while kube-state-metrics is replaced
    interval: 1m
    input_series:
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="quorate-backup",instance="a"}'
        values: 0x49 stale
      - series: 'kube_cronjob_status_last_schedule_time{namespace="prod",cronjob="quorate-backup",instance="b"}'
        values: _x55 0x45
    promql_expr_test:
      - expr: sum by (cronjob) (count_over_time(ALERTS{alertname="QuorateBackupFailing",alertstate="firing"}[3h]))
        eval_time: 100m
        exp_samples: [{ labels: '{cronjob="quorate-backup"}', value: 66 }]
  - name: QuorateScheduleMissed fires
    interval: 1m
    input_series:
      - series: 'quorate_schedule_runs_total{job="quorate",instance="a",name="billing",status="missed"}'
        values: 0x9 1x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateScheduleMissed"}', value: 1 }]
  - name: QuorateScheduleMissed does not fire
    interval: 1m
    input_series:
      - series: 'quorate_schedule_runs_total{job="quorate",instance="a",name="billing",status="missed"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateJobAlarm fires
    interval: 1m
    input_series:
      - series: 'quorate_job_alarm{job="quorate",instance="a",kind="schedule",name="billing",problem="overdue"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateJobAlarm"}', value: 1 }]
  - name: QuorateJobAlarm does not fire
    interval: 1m
    input_series:
      - series: 'quorate_job_alarm{job="quorate",instance="a",kind="schedule",name="billing",problem="overdue"}'
        values: _x15 1 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
  - name: QuorateRecipeBlocked fires
    interval: 1m
    input_series:
      - series: 'quorate_client_blocked_recipes{job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateRecipeBlocked"}', value: 1 }]
  - name: QuorateRecipeBlocked does not fire
    interval: 1m
    input_series:
      - series: 'quorate_client_blocked_recipes{job="quorate",instance="a"}'
        values: 0x17 1 0x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",job!=""})
        eval_time: 20m
        exp_samples: []
