# Run with `promtool test rules alerts.test.yml`. Each alert has a case in which it fires and one in which it must not.
rule_files: [alerts.yml]
tests:
  - name: QuorateNodeDown fires
    interval: 1m
    input_series:
      - series: 'up{job="quorate",instance="a"}'
        values: 0x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateNodeDown"}', value: 1 }]
  - name: QuorateNodeDown does not fire
    interval: 1m
    input_series:
      - series: 'up{job="quorate",instance="a"}'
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
  # A replica is in a crash loop, and the leader changes.
  - name: QuorateQuorumAtRisk fires
    interval: 1m
    input_series:
      - series: 'quorate_quorum_at_risk{job="quorate",instance="a"}'
        values: 0x5 1x4 0 1 0x17
      - series: 'quorate_quorum_at_risk{job="quorate",instance="b"}'
        values: 0x12 1x3 0 1x12
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateQuorumAtRisk"}', value: 1 }]
  # A rolling restart takes three minutes for each replica.
  - name: QuorateQuorumAtRisk does not fire
    interval: 1m
    input_series:
      - series: 'quorate_quorum_at_risk{job="quorate",instance="a"}'
        values: 0x10 1x5 0x13
      - series: 'quorate_quorum_at_risk{job="quorate",instance="b"}'
        values: 0x16 1x2 0x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateTwoClusters fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_other_cluster{job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateTwoClusters"}', value: 1 }]
  - name: QuorateTwoClusters does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_other_cluster{job="quorate",instance="a"}'
        values: 0x19 1 0x9
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateLeadershipFlapping fires
    interval: 1m
    input_series:
      - series: 'quorate_raft_leader_changes_total{job="quorate",instance="a"}'
        values: 0+1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateLeadershipFlapping"}', value: 1 }]
  - name: QuorateLeadershipFlapping does not fire
    interval: 1m
    input_series:
      - series: 'quorate_raft_leader_changes_total{job="quorate",instance="a"}'
        values: 1x10 2 3 4x17
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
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
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateQuotaNearlyFull fires
    interval: 1m
    input_series:
      - series: 'quorate_store_used_bytes{job="quorate",instance="a"}'
        values: 81x30
      - series: 'quorate_store_quota_bytes{job="quorate",instance="a"}'
        values: 100x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateQuotaNearlyFull"}', value: 1 }]
  - name: QuorateQuotaNearlyFull does not fire
    interval: 1m
    input_series:
      - series: 'quorate_store_used_bytes{job="quorate",instance="a"}'
        values: 79x30
      - series: 'quorate_store_quota_bytes{job="quorate",instance="a"}'
        values: 100x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateQuotaExceedsMemory fires
    interval: 1m
    input_series:
      - series: 'quorate_memory_needed_bytes{job="quorate",instance="a"}'
        values: 384x30
      - series: 'quorate_memory_limit_bytes{job="quorate",instance="a"}'
        values: 256x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateQuotaExceedsMemory"}', value: 1 }]
  - name: QuorateQuotaExceedsMemory does not fire
    interval: 1m
    input_series:
      - series: 'quorate_memory_needed_bytes{job="quorate",instance="a"}'
        values: 384x30
      - series: 'quorate_memory_limit_bytes{job="quorate",instance="a"}'
        values: 512x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateLimitNearlyReached fires
    interval: 1m
    input_series:
      - series: 'quorate_limit_usage_ratio{job="quorate",instance="a",limit="watches"}'
        values: 0.81x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateLimitNearlyReached"}', value: 1 }]
  - name: QuorateLimitNearlyReached does not fire
    interval: 1m
    input_series:
      - series: 'quorate_limit_usage_ratio{job="quorate",instance="a",limit="watches"}'
        values: 0.79x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateCertificateExpiring fires
    interval: 1m
    input_series:
      - series: 'quorate_certificate_expiry_timestamp_seconds{job="quorate",instance="a"}'
        values: 1000000x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateCertificateExpiring"}', value: 1 }]
  - name: QuorateCertificateExpiring does not fire
    interval: 1m
    input_series:
      - series: 'quorate_certificate_expiry_timestamp_seconds{job="quorate",instance="a"}'
        values: 2000000x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateScheduleMissed fires
    interval: 1m
    input_series:
      - series: 'quorate_schedule_runs_total{job="quorate",instance="a",name="billing",status="missed"}'
        values: 0x9 1x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateScheduleMissed"}', value: 1 }]
  - name: QuorateScheduleMissed does not fire
    interval: 1m
    input_series:
      - series: 'quorate_schedule_runs_total{job="quorate",instance="a",name="billing",status="missed"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateJobAlarm fires
    interval: 1m
    input_series:
      - series: 'quorate_job_alarm{job="quorate",instance="a",kind="schedule",name="billing",problem="overdue"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateJobAlarm"}', value: 1 }]
  - name: QuorateJobAlarm does not fire
    interval: 1m
    input_series:
      - series: 'quorate_job_alarm{job="quorate",instance="a",kind="schedule",name="billing",problem="overdue"}'
        values: _x15 1 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: QuorateRecipeBlocked fires
    interval: 1m
    input_series:
      - series: 'quorate_client_blocked_recipes{job="quorate",instance="a"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateRecipeBlocked"}', value: 1 }]
  - name: QuorateRecipeBlocked does not fire
    interval: 1m
    input_series:
      - series: 'quorate_client_blocked_recipes{job="quorate",instance="a"}'
        values: 0x17 1 0x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
