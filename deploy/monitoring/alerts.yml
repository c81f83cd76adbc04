# Prometheus alert rules. docs/reference/alerts.md has a runbook entry for each.
# The nodes with the same `job` and `namespace` labels count as one cluster.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job=~".*quorate.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/reference/alerts.md#quoratenodedown
      - alert: QuorateNoLeader
        # A node reports that it has no leader, or no node of a cluster reports one. A cluster exists if it has targets,
        # or had nodes within a day. If Prometheus knows no cluster at all, vector(1) stands for the missing one.
        expr: >-
          quorate_raft_has_leader == 0
          or (
            group by (job, namespace) (up{job=~".*quorate.*"} or last_over_time(quorate_raft_has_leader[1d]))
            or on () vector(1)
          ) unless on (job, namespace) quorate_raft_has_leader == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.instance }}{{ . }} has no leader.{{ else }}No node of the cluster reports a leader.{{ end }}"
          runbook: docs/reference/alerts.md#quoratenoleader
      - alert: QuorateQuorumAtRisk
        # Every rolling restart puts the quorum at risk for a while, and a crash loop ends the risk for moments.
        expr: sum_over_time((max by (job, namespace) (quorate_warning{code="QUORUM_AT_RISK"}))[15m:1m]) >= 10
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster could not lose another voter for 10 of the last 15 minutes."
          runbook: docs/reference/alerts.md#quoratequorumatrisk
      - alert: QuorateTwoClusters
        expr: quorate_warning{code="OTHER_CLUSTER"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has met a node of another cluster."
          runbook: docs/reference/alerts.md#quoratetwoclusters
      - alert: QuorateLeadershipFlapping
        expr: increase(quorate_raft_leader_changes_total[15m]) > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw more than five leader changes in 15 minutes."
          runbook: docs/reference/alerts.md#quorateleadershipflapping
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(quorate_disk_write_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 1% of log writes on {{ $labels.instance }} take over 100 ms."
          runbook: docs/reference/alerts.md#quorateslowdisk
      - alert: QuorateDiskStalled
        expr: quorate_raft_last_index > quorate_raft_durable_index and changes(quorate_raft_durable_index[2m]) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has log entries that it cannot write."
          runbook: docs/reference/alerts.md#quoratediskstalled
      - alert: QuorateDiskSpaceLow
        expr: >-
          quorate_disk_free_bytes < 1.5 * quorate_disk_needed_bytes
          or quorate_disk_free_bytes < 0.1 * quorate_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space."
          runbook: docs/reference/alerts.md#quoratediskspacelow
      - alert: QuorateMemberLagging
        expr: >-
          (quorate_raft_commit_index - ignoring (peer) group_right () quorate_raft_peer_match_index > 1000)
          and ignoring (peer, role) quorate_raft_role{role="leader"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.peer }} is more than 1,000 entries behind the leader."
          runbook: docs/reference/alerts.md#quoratememberlagging
      - alert: QuorateNodeWarning
        # The omitted codes have alerts of their own.
        expr: quorate_warning{code!~"NO_LEADER|QUORUM_AT_RISK|OTHER_CLUSTER|DISK_LOW|DISK_STALLED"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.code }}."
          runbook: docs/reference/alerts.md#quoratenodewarning
      - alert: QuorateBackupFailing
        # The run that was last due has not succeeded, and the chart ends a run after 30 minutes. A success just before
        # it counts, because runs can follow each other without a gap. The ranges bridge a restart of kube-state-metrics.
        expr: >-
          max by (namespace, cronjob) (
            last_over_time(kube_cronjob_status_last_schedule_time{cronjob=~".*quorate.*-backup"}[10m])
            unless last_over_time(kube_cronjob_status_last_schedule_time[10m])
              - last_over_time(kube_cronjob_status_last_successful_time[10m]) < 300
          )
        for: 35m
        labels: { severity: warning }
        annotations:
          summary: "The latest run of the CronJob {{ $labels.namespace }}/{{ $labels.cronjob }} took no backup."
          runbook: docs/reference/alerts.md#quoratebackupfailing
      - alert: QuorateScheduleMissed
        expr: max without (instance, pod, status) (increase(quorate_schedule_runs_total{status="missed"}[1h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Schedule {{ $labels.name }} has missed a run."
          runbook: docs/reference/alerts.md#quorateschedulemissed
      # The alarm of a leader or a shard ends if an attempt lasts a minute, so the rule looks back over that gap.
      - alert: QuorateJobAlarm
        expr: max without (instance, pod) (max_over_time(quorate_job_alarm[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.name }} ({{ $labels.kind }}) needs attention: {{ $labels.problem }}."
          runbook: docs/reference/alerts.md#quoratejobalarm
      - alert: QuorateRecipeBlocked
        expr: avg_over_time(quorate_client_blocked_recipes[5m]) > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A recipe in {{ $labels.instance }} cannot work."
          runbook: docs/reference/alerts.md#quoraterecipeblocked
