# promtool test rules alerts.test.yml: each alert by what a node shows when its cause is there.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - &up { series: 'up{instance="n1",job="holdfast"}', values: '1x2000' }
      - { series: 'holdfast_share_size_bytes{share="a",instance="n1",job="holdfast"}', values: '100x10' }
      - { series: 'holdfast_share_free_bytes{share="a",instance="n1",job="holdfast"}', values: '4x10' }
      - { series: 'holdfast_share_size_bytes{share="b",instance="n1",job="holdfast"}', values: '100x10' }
      - { series: 'holdfast_share_free_bytes{share="b",instance="n1",job="holdfast"}', values: '50x10' }
      - { series: 'holdfast_share_inodes{share="b",instance="n1",job="holdfast"}', values: '100x10' }
      - { series: 'holdfast_share_free_inodes{share="b",instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'holdfast_share_size_bytes{share="unknown",instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'holdfast_share_free_bytes{share="unknown",instance="n1",job="holdfast"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="HoldfastShareFillsUp"}', value: 2 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_serves_files{instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'holdfast_lease_left_seconds{instance="n1",job="holdfast"}', values: '1x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="HoldfastNoNodeServesFiles"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_condition{code="NO_NODE_ACCEPTS_SESSIONS",severity="critical",subject="cluster",instance="n1",job="holdfast"}', values: '1x10' }
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="HoldfastNoNodeAcceptsSessions",severity="critical"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_peer_lag_seconds{peer="n2",instance="n1",job="holdfast"}', values: '5x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="HoldfastNodeLags"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_recent_failovers{instance="n1",job="holdfast"}', values: '3x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="HoldfastRepeatedFailovers"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'up{instance="n2",job="holdfast"}', values: '1x4 0x5' }
      - { series: 'up{instance="n3",job="holdfast"}', values: '1x4 0x5' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="HoldfastNodeAway"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="HoldfastMajorityAway"}', value: 1 }]
  # Four minutes at a time with gaps of 15 s; and three restarts.
  - interval: 15s
    input_series:
      - *up
      - { series: 'holdfast_condition{code="STORAGE_STALLED",severity="error",subject="share/a",instance="n1",job="holdfast"}', values: '1x15 stale 1x15 stale 1x15 stale' }
      - { series: 'holdfast_condition{code="NODE_UNREACHABLE",severity="error",subject="node/n2",instance="n1",job="holdfast"}', values: '1 1 stale _x9 1 1 stale _x9 1 1 stale' }
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="HoldfastProblemReturns",code="STORAGE_STALLED"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_leader_known{instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'holdfast_leader_known{instance="n2",job="holdfast"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="HoldfastNoLeader"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_lease_left_seconds{instance="n1",job="holdfast"}', values: '-3x10' }
      - { series: 'holdfast_serves_files{instance="n1",job="holdfast"}', values: '0x10' }
      - { series: 'holdfast_lease_left_seconds{instance="n2",job="holdfast"}', values: '1x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="HoldfastServesNoFiles"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_problems{instance="n1",job="holdfast"}', values: '2x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="HoldfastProblem"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_disk_full{instance="n1",job="holdfast"}', values: '1x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="HoldfastDiskFull"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_disk_free_bytes{instance="n1",job="holdfast"}', values: '5e8x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="HoldfastDiskFillsUp"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_fsync_seconds_bucket{le="0.1",instance="n1",job="holdfast"}', values: '0+1x20' }
      - { series: 'holdfast_fsync_seconds_bucket{le="0.5",instance="n1",job="holdfast"}', values: '0+100x20' }
      - { series: 'holdfast_fsync_seconds_bucket{le="+Inf",instance="n1",job="holdfast"}', values: '0+100x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="HoldfastDiskSlow"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="n1",job="holdfast"}', values: '864000x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="HoldfastCertificateEnds"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_peer_connected{peer="n2",instance="n1",job="holdfast"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="HoldfastLinkDown"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_elections_started_total{instance="n1",job="holdfast"}', values: '0+1x40' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="HoldfastUnrest"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_takeovers_paused{instance="n1",job="holdfast"}', values: '1x130' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 125m
        exp_samples: [{ labels: '{alertname="HoldfastTakeoversPaused"}', value: 1 }]
  - interval: 1m
    input_series:
      - *up
      - { series: 'holdfast_condition{code="USERS_DIFFER",severity="warning",subject="cluster",instance="n1",job="holdfast"}', values: '1x20' }
      - { series: 'holdfast_condition{code="USERS_DIFFER",severity="warning",subject="cluster",instance="n2",job="holdfast"}', values: '1x20' }
      - { series: 'holdfast_condition{code="STORAGE_STALLED",severity="error",subject="share/a",instance="n1",job="holdfast"}', values: '1x20' }
      - { series: 'holdfast_condition{code="LEASE_NOT_HELD",severity="error",subject="node/n1",instance="n1",job="holdfast"}', values: '1x20' }
      - { series: 'holdfast_problems{instance="n1",job="holdfast"}', values: '2x20' }
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="HoldfastProblem",code="STORAGE_STALLED"}', value: 1 }
          - { labels: '{alertname="HoldfastWarning",code="USERS_DIFFER"}', value: 1 }
  - interval: 4m
    input_series:
      - *up
      - { series: 'holdfast_condition{code="UPGRADE_IN_PROGRESS",severity="note",subject="cluster",instance="n1",job="holdfast"}', values: '1x380' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples: [{ labels: '{alertname="HoldfastNote"}', value: 1 }]
  # Of three releases, one is healthy, one has lost its quorum, and one has lost all its pods.
  - interval: 1m
    input_series:
      - { series: 'up{instance="a0",job="holdfast/ns/a"}', values: '1x10' }
      - { series: 'up{instance="a1",job="holdfast/ns/a"}', values: '1x10' }
      - { series: 'up{instance="a2",job="holdfast/ns/a"}', values: '1x10' }
      - { series: 'holdfast_leader_known{instance="a0",job="holdfast/ns/a"}', values: '1x10' }
      - { series: 'up{instance="b0",job="holdfast/ns/b"}', values: '1x10' }
      - { series: 'up{instance="b1",job="holdfast/ns/b"}', values: '0x10' }
      - { series: 'up{instance="b2",job="holdfast/ns/b"}', values: '0x10' }
      - { series: 'holdfast_leader_known{instance="b0",job="holdfast/ns/b"}', values: '0x10' }
      - { series: 'up{instance="c0",job="holdfast/ns/c"}', values: '1 1 stale' }
      - { series: 'up{instance="x",job="holdfast-app"}', values: '1 1 stale' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="HoldfastMajorityAway",job="holdfast/ns/b"}', value: 1 }
          - { labels: '{alertname="HoldfastNoLeader",job="holdfast/ns/b"}', value: 1 }
          - { labels: '{alertname="HoldfastNoTargets",job="holdfast/ns/c"}', value: 1 }
  # No pod has ever started.
  - interval: 1m
    input_series:
      - { series: 'up{instance="x",job="prometheus"}', values: '1x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="HoldfastNoTargets"}', value: 1 }]
