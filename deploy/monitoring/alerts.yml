# Rules for Prometheus. In prometheus.yml:
#   rule_files: [/etc/prometheus/holdfast-alerts.yml]
#   scrape_configs:
#     - job_name: holdfast
#       static_configs: [{ targets: ["10.77.0.1:7501", "10.77.0.2:7501", "10.77.0.3:7501"] }]
# Give each further cluster a job of its own, named holdfast/NAME. The Helm chart's PodMonitor does.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeAway
        expr: up{job=~"holdfast(/.+)?"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          conditions: NODE_UNREACHABLE
          summary: "{{ $labels.instance }} does not respond"
          next: "holdfast status; on its host: systemctl status holdfast"
      - alert: HoldfastMajorityAway
        # The other critical alerts need a node that responds. This one takes every target of the job for a voter.
        expr: avg by (job) (up{job=~"holdfast(/.+)?"}) <= 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No majority of the nodes responds: clients wait"
          next: "start the nodes that are down; if the quorum is permanently lost: docs/operating/recovery.md#the-majority-is-lost"
      - alert: HoldfastNoTargets
        # A pod that is pending or deleted is no target, so no other alert sees it. A job that is gone is remembered for a day.
        expr: >-
          (group by (job) (last_over_time(up{job=~"holdfast(/.+)?"}[1d])) unless group by (job) (up{job=~"holdfast(/.+)?"}))
          or absent_over_time(up{job=~"holdfast(/.+)?"}[1d])
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus finds no node of {{ or $labels.job \"any cluster\" }}"
          next: "kubectl get pods; if the cluster was uninstalled, silence this for a day"
      - alert: HoldfastNoLeader
        expr: max by (job) (holdfast_leader_known) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          conditions: QUORUM_LOST
          summary: "No node knows a leader: nothing can be changed, clients wait"
          next: "start the nodes that are down; if the quorum is permanently lost: docs/operating/recovery.md#the-majority-is-lost"
      - alert: HoldfastNoNodeServesFiles
        # Nodes of 0.3.0 have only the second metric.
        expr: max by (job) (holdfast_serves_files or holdfast_lease_left_seconds > bool 0) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          conditions: NO_NODE_SERVES
          summary: "No node serves files: clients wait"
          next: "holdfast status says why"
      - alert: HoldfastNoNodeAcceptsSessions
        expr: max by (job) (holdfast_condition{code="NO_NODE_ACCEPTS_SESSIONS"})
        for: 1m
        labels: { severity: critical }
        annotations:
          conditions: NO_NODE_ACCEPTS_SESSIONS
          summary: "No node accepts sessions: programs cannot connect"
          next: "holdfast uncordon NODE"
      - alert: HoldfastServesNoFiles
        expr: holdfast_lease_left_seconds <= 0
        for: 1m
        labels: { severity: warning }
        annotations:
          conditions: LEASE_NOT_HELD
          summary: "{{ $labels.instance }} is up but serves no files"
          next: "holdfast status says why"
      # The next three alerts cover every condition that no other alert names under `conditions`.
      - alert: HoldfastProblem
        # Nodes of 0.4.0 and earlier have only the second metric.
        expr: >-
          max by (job, code, subject) (holdfast_condition{severity=~"critical|error",
          code!~"NODE_UNREACHABLE|QUORUM_LOST|NO_NODE_SERVES|NO_NODE_ACCEPTS_SESSIONS|LEASE_NOT_HELD|DATA_DISK_FULL"})
          or (holdfast_problems > 0 unless on (job, instance) holdfast_condition)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.subject $labels.instance }} has a problem {{ $labels.code }}"
          next: "holdfast status says more"
      - alert: HoldfastWarning
        expr: >-
          max by (job, code, subject) (holdfast_condition{severity=~"warning",
          code!~"SHARE_FULL|SHARE_NEARLY_FULL|NODE_LAGS|REPEATED_FAILOVERS|FAILOVERS_PAUSED"})
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.subject }} has the warning {{ $labels.code }}"
          next: "holdfast status says more; holdfast explain {{ $labels.code }}"
      - alert: HoldfastNote
        expr: max by (job, code, subject) (holdfast_condition{severity=~"note"})
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.subject }} has had the note {{ $labels.code }} for a day"
          next: "holdfast explain {{ $labels.code }}"
      - alert: HoldfastProblemReturns
        # Within an hour it has begun three times, and has lasted ten minutes in all. The restarts of a deploy are shorter.
        expr: >-
          count_over_time((max by (job, code, subject) (holdfast_condition{severity!~"warning|note"})
          unless max by (job, code, subject) (holdfast_condition offset 15s))[1h:15s]) >= 3
          and count_over_time(max by (job, code, subject) (holdfast_condition)[1h:15s]) >= 40
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.subject }} has had the problem {{ $labels.code }} {{ $value }} times within an hour"
          next: "holdfast events; holdfast explain {{ $labels.code }}"
      - alert: HoldfastDiskFull
        expr: holdfast_disk_full == 1
        labels: { severity: critical }
        annotations:
          conditions: DATA_DISK_FULL
          summary: "{{ $labels.instance }} has a full data disk"
          next: "free space there"
      - alert: HoldfastDiskFillsUp
        expr: holdfast_disk_free_bytes < 1e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its data disk"
          next: "df -h on its host"
      - alert: HoldfastShareFillsUp
        expr: >-
          min by (job, share) (holdfast_share_free_bytes / holdfast_share_size_bytes < 0.05
          or holdfast_share_free_inodes / holdfast_share_inodes < 0.05)
        for: 5m
        labels: { severity: warning }
        annotations:
          conditions: SHARE_FULL SHARE_NEARLY_FULL
          summary: "Share {{ $labels.share }} has {{ $value | humanizePercentage }} of its bytes or inodes left"
          next: "delete files, raise the quota, or add storage"
      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_fsync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} waits {{ $value | humanizeDuration }} for fsync on its data disk, which delays clients"
          next: "holdfast leader move, if it is the leader; check the disk"
      - alert: HoldfastCertificateEnds
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          next: "replace the file; the node reloads it"
      - alert: HoldfastLinkDown
        expr: holdfast_peer_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          next: "check {{ $labels.peer }}, and the network between them"
      - alert: HoldfastNodeLags
        expr: holdfast_peer_lag_seconds > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          conditions: NODE_LAGS
          summary: "{{ $labels.peer }} lags {{ $value | humanizeDuration }} behind the log"
          next: "holdfast status says why"
      - alert: HoldfastRepeatedFailovers
        expr: holdfast_recent_failovers >= 3
        labels: { severity: warning }
        annotations:
          conditions: REPEATED_FAILOVERS
          summary: "{{ $labels.instance }} has failed over {{ $value }} times within an hour"
          next: "holdfast failovers has the causes"
      - alert: HoldfastUnrest
        expr: sum by (job) (increase(holdfast_elections_started_total[30m])) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} elections in half an hour"
          next: "holdfast explain leader; check disks and network"
      - alert: HoldfastTakeoversPaused
        expr: min by (job) (holdfast_takeovers_paused) == 1
        for: 2h
        labels: { severity: warning }
        annotations:
          conditions: FAILOVERS_PAUSED
          summary: "Failovers have been paused for two hours"
          next: "holdfast resume"
