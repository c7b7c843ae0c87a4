# Prometheus alerting rules. They expect the jobs kvnet (servers) and kvnet-agent.
groups:
- name: kvnet
  rules:
  - alert: KvnetNoLeader
    expr: absent(kvnet_leading == 1)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: No kvnet server is the leader.
      description: Running VMs keep their traffic, but changes and failover wait. Run `kvnet cluster members`.
  - alert: KvnetTargetDown
    expr: up{job=~"kvnet|kvnet-agent"} == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.job }} on {{ $labels.instance }} cannot be scraped."
      description: Check the pod and its node.
  - alert: KvnetStoreNoQuorum
    expr: kvnet_store_quorum == 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: The server on {{ $labels.instance }} sees no quorum.
      description: It refuses writes. Restart the missing servers, or fix the network between them.
  - alert: KvnetFrequentElections
    expr: sum(increase(kvnet_elections_won_total[10m])) >= 5
    labels: {severity: warning}
    annotations:
      summary: The kvnet servers hold frequent elections.
      description: Changes and failovers are slow. Check the network between the servers, and raise servers.resources.requests.cpu.
  - alert: KvnetServerStarved
    expr: increase(kvnet_stalled_seconds_total[10m]) >= 10
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The server on {{ $labels.instance }} waits for the CPU.
      description: Changes and failovers are slow. Raise servers.resources.requests.cpu to 1 or more, and set no CPU limit.
  - alert: KvnetSlowDisk
    expr: (increase(kvnet_store_slow_syncs_total[10m]) >= 10) >= increase(kvnet_store_syncs_total[10m]) / 10
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The disk of the server on {{ $labels.instance }} syncs slowly.
      description: Put servers.dataDir on a disk that VMs do not use. If writes fail meanwhile, raise store-election-timeout to 5s.
  - alert: KvnetStoreAlmostFull
    expr: kvnet_store_used_bytes / kvnet_store_quota_bytes > 0.8
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The store on {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota.
      description: Writes fail at the quota. Delete unused objects.
  - alert: KvnetDiskAlmostFull
    expr: kvnet_store_disk_free_bytes < 512 * 1024 * 1024
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The server on {{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space.
      description: Writes fail below 128 MiB. Free some space.
  - alert: KvnetProblem
    # Without the instance, a change of leader does not start the wait again.
    expr: max by (check) (kvnet_problems) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: kvnet check finds {{ $value }} problems in its check {{ $labels.check }}.
      description: Run `kvnet check`, which names each cause and its fix.
  - alert: KvnetPoolExhausted
    expr: max by (network, pool) (kvnet_pool_free_addresses) == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The {{ $labels.pool }} of network {{ $labels.network }} has no free address.
      description: New routers, floating IPs and VMs get none there. Widen the pool, or delete what is unused.
  - alert: KvnetBGPPeerLost
    expr: max by (peer) (kvnet_bgp_session_up) == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: No server has a BGP session with {{ $labels.peer }}.
      description: That peer drops the routes to routed prefixes and floating IPs after bgp.restartTime. Run `kvnet check`.
  - alert: KvnetRecomputeDiffers
    expr: kvnet_recompute_differences > 0
    labels: {severity: warning}
    annotations:
      summary: A full recomputation of the rules differed from the incremental one.
      description: This is a bug in kvnet. Report it with the output of `kvnet support-bundle`.
  - alert: KvnetCertificateNotRenewed
    # Agents renew after half of the lifetime, which is 15 days by default.
    expr: (kvnet_agent_certificate_expiry_timestamp_seconds > 0) - time() < 7 * 86400
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: The certificate of {{ $labels.instance }} expires within a week.
      description: Its switches cannot reconnect after that. Read the agent's log.
  - alert: KvnetAgentTaskFailing
    expr: kvnet_agent_task_failing > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The agent on {{ $labels.instance }} fails at its task {{ $labels.task }}.
      description: Run `kvnet describe node NAME`, or read the agent's log.
  - alert: KvnetConntrackZoneAlmostFull
    expr: kvnet_agent_conntrack_entries / (kvnet_agent_conntrack_limit > 0) > 0.9
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Conntrack zone {{ $labels.zone }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
      description: New connections of its network or router fail at the limit. Raise conntrack-zone-limit if the load is legitimate.
