# For promtool test rules. Each case lists all alerts that fire.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: healthy, with the short faults of an upgrade
  interval: 1m
  input_series:
  - {series: 'up{job="kvnet",instance="cp1"}', values: 1x80 0x4 1x30}
  - {series: 'up{job="other",instance="cp1"}', values: 0x120}
  - {series: 'kvnet_leading{instance="cp1"}', values: 1x83 0 1x40}
  - {series: 'kvnet_leading{instance="cp2"}', values: 0x120}
  - {series: 'kvnet_store_quorum{instance="cp1"}', values: 1x83 0 1x40}
  - {series: 'kvnet_store_used_bytes{instance="cp1"}', values: 79x120}
  - {series: 'kvnet_store_quota_bytes{instance="cp1"}', values: 100x120}
  - {series: 'kvnet_store_disk_free_bytes{instance="cp1"}', values: 600000000x120}
  - {series: 'kvnet_problems{instance="cp1",check="node"}', values: 0x80 1x3 0x30}
  - {series: 'kvnet_pool_free_addresses{instance="cp1",network="lan",pool="ipPool"}', values: 1x120}
  - {series: 'kvnet_bgp_session_up{instance="cp1",peer="203.0.113.1"}', values: 1x80 0x4 1x30}
  - {series: 'kvnet_bgp_session_up{instance="cp2",peer="203.0.113.1"}', values: 1x120}
  - {series: 'kvnet_elections_won_total{instance="cp1"}', values: 0x80 3x40}
  - {series: 'kvnet_stalled_seconds_total{instance="cp1"}', values: 0+0.5x120}
  - {series: 'kvnet_store_syncs_total{instance="cp1"}', values: 0+100x120}
  - {series: 'kvnet_store_slow_syncs_total{instance="cp1"}', values: 0+5x120}
  - {series: 'kvnet_recompute_differences', values: 0x120}
  - {series: 'kvnet_agent_certificate_expiry_timestamp_seconds{instance="w1"}', values: 1296000x120}
  - {series: 'kvnet_agent_certificate_expiry_timestamp_seconds{instance="not-enrolled"}', values: 0x120}
  - {series: 'kvnet_agent_task_failing{instance="w1",task="filter"}', values: 0x80 1x4 0x30}
  - {series: 'kvnet_agent_conntrack_entries{instance="w1",zone="1"}', values: 89x120}
  - {series: 'kvnet_agent_conntrack_limit{instance="w1",zone="1"}', values: 100x120}
  - {series: 'kvnet_agent_conntrack_entries{instance="w1",zone="2"}', values: 5000x120}
  - {series: 'kvnet_agent_conntrack_limit{instance="w1",zone="2"}', values: 0x120}
  promql_expr_test:
  - {expr: 'max_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 110m, exp_samples: []}

- name: everything fails
  interval: 1m
  input_series:
  - {series: 'up{job="kvnet-agent",instance="w1"}', values: 0x120}
  - {series: 'kvnet_leading{instance="cp1"}', values: 0x120}
  - {series: 'kvnet_store_quorum{instance="cp1"}', values: 0x120}
  - {series: 'kvnet_store_used_bytes{instance="cp1"}', values: 81x120}
  - {series: 'kvnet_store_quota_bytes{instance="cp1"}', values: 100x120}
  - {series: 'kvnet_store_disk_free_bytes{instance="cp1"}', values: 500000000x120}
  - {series: 'kvnet_problems{instance="cp1",check="gateway"}', values: 1x107 stale}
  - {series: 'kvnet_problems{instance="cp2",check="gateway"}', values: _x108 1x12}
  - {series: 'kvnet_pool_free_addresses{instance="cp1",network="lan",pool="ipPool"}', values: 0x120}
  - {series: 'kvnet_bgp_session_up{instance="cp1",peer="203.0.113.1"}', values: 0x120}
  - {series: 'kvnet_elections_won_total{instance="cp1"}', values: 0+1x120}
  - {series: 'kvnet_stalled_seconds_total{instance="cp1"}', values: 0+2x120}
  - {series: 'kvnet_store_syncs_total{instance="cp1"}', values: 0+100x120}
  - {series: 'kvnet_store_slow_syncs_total{instance="cp1"}', values: 0+20x120}
  - {series: 'kvnet_recompute_differences', values: 1x120}
  - {series: 'kvnet_agent_certificate_expiry_timestamp_seconds{instance="w1"}', values: 500000x120}
  - {series: 'kvnet_agent_task_failing{instance="w1",task="filter"}', values: 1x120}
  - {series: 'kvnet_agent_conntrack_entries{instance="w1",zone="1"}', values: 91x120}
  - {series: 'kvnet_agent_conntrack_limit{instance="w1",zone="1"}', values: 100x120}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 110m
    exp_samples:
    - {value: 1, labels: '{alertname="KvnetNoLeader"}'}
    - {value: 1, labels: '{alertname="KvnetFrequentElections"}'}
    - {value: 1, labels: '{alertname="KvnetServerStarved"}'}
    - {value: 1, labels: '{alertname="KvnetSlowDisk"}'}
    - {value: 1, labels: '{alertname="KvnetTargetDown"}'}
    - {value: 1, labels: '{alertname="KvnetStoreNoQuorum"}'}
    - {value: 1, labels: '{alertname="KvnetStoreAlmostFull"}'}
    - {value: 1, labels: '{alertname="KvnetDiskAlmostFull"}'}
    - {value: 1, labels: '{alertname="KvnetProblem"}'}
    - {value: 1, labels: '{alertname="KvnetPoolExhausted"}'}
    - {value: 1, labels: '{alertname="KvnetBGPPeerLost"}'}
    - {value: 1, labels: '{alertname="KvnetRecomputeDiffers"}'}
    - {value: 1, labels: '{alertname="KvnetCertificateNotRenewed"}'}
    - {value: 1, labels: '{alertname="KvnetAgentTaskFailing"}'}
    - {value: 1, labels: '{alertname="KvnetConntrackZoneAlmostFull"}'}
  alert_rule_test:
  - alertname: KvnetConntrackZoneAlmostFull
    eval_time: 110m
    exp_alerts:
    - exp_labels: {severity: warning, instance: w1, zone: "1"}
      exp_annotations:
        summary: Conntrack zone 1 on w1 is 91% full.
        description: New connections of its network or router fail at the limit. Raise conntrack-zone-limit if the load is legitimate.

- name: no server is scraped
  interval: 1m
  input_series: []
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 5m
    exp_samples: [{value: 1, labels: '{alertname="KvnetNoLeader"}'}]
