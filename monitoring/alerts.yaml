# Prometheus alert rules. They take the servers and clients of one `job` as one cluster.
# docs/reference/operations.md says what to do about each alert.
groups:
  - name: gotunnel
    rules:
      - alert: GotunnelNoLeader
        expr: max by (job) (gotunnel_cluster_is_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The servers have no leader"}
      - alert: GotunnelLeaderUnstable
        expr: max by (job) (increase(gotunnel_leader_changes_total[10m])) > 5
        labels: {severity: warning}
        annotations: {summary: "The leader keeps changing"}
      - alert: GotunnelClusterSplit
        expr: max by (job) (gotunnel_cluster_split) == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A restore or a reverted snapshot has split the cluster"}
      - alert: GotunnelPolicyDiffers
        expr: gotunnel_peer_policy_differs == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} and {{ $labels.peer }} have different policies in their own files"}
      - alert: GotunnelServerDown
        expr: max by (job) (gotunnel_cluster_members{state="dead"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A server is down"}
      - alert: GotunnelClientMissing
        expr: max by (job, client) (gotunnel_client_missing) == 1
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.client }} has no link to any server"}
      # One outage breaks a worker's links with several servers, so their counts are not added.
      - alert: GotunnelClientFlapping
        expr: max by (job, client) (increase(gotunnel_client_links_lost_total[15m])) > 3.5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.client }} keeps losing its link"}
      - alert: GotunnelNoRedundancy
        expr: max by (job, machine, risk) (gotunnel_machine_risk{risk=~"redundancy|quorum"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.machine }} would not outlast the loss of one controller"}
      - alert: GotunnelRestartWouldFail
        expr: max by (job, machine, risk) (gotunnel_machine_risk{risk!~"redundancy|quorum"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.machine }} has a fault that waits for a restart: {{ $labels.risk }}"}
      - alert: GotunnelServiceUnhealthy
        expr: gotunnel_service_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.service }} has no healthy target on {{ $labels.instance }}"}
      - alert: GotunnelServiceDown
        expr: max by (job, service) (gotunnel_service_healthy) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.service }} has no healthy target on any server"}
      - alert: GotunnelConnectionsLost
        expr: increase(gotunnel_streams_reset_total{reason="session_ended"}[10m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} reset connections because a session ended"}
      - alert: GotunnelClientsRefused
        expr: sum by (job, instance) (increase(gotunnel_handshake_failures_total{reason=~"authentication|forbidden|version"}[5m])) > 0
        for: 6m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} keeps refusing a client"}
      - alert: GotunnelProtocolViolation
        expr: sum by (job, instance) (increase(gotunnel_protocol_violations_total[10m])) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} ended a session for a protocol error"}
      - alert: GotunnelMemoryBudgetHigh
        expr: gotunnel_memory_bytes > 0.8 * gotunnel_memory_budget_bytes
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} refuses new streams for lack of memory"}
      - alert: GotunnelOutOfFileDescriptors
        expr: increase(gotunnel_accept_pauses_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has run out of file descriptors"}
      - alert: GotunnelEventLoopStalled
        expr: gotunnel_watchdog_margin_ratio{which="now"} < 0.75
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} was slow to answer its watchdog"}
      - alert: GotunnelCertificateExpiring
        expr: gotunnel_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations: {summary: "A certificate of {{ $labels.instance }} expires within 30 days"}
      - alert: GotunnelKubernetesViewStale
        expr: gotunnel_kubernetes_view_synced == 0 or increase(gotunnel_kubernetes_errors_total[5m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot read the Kubernetes API"}
      - alert: GotunnelEgressFailing
        expr: sum by (job, instance) (rate(gotunnel_egress_requests_total{code!="200"}[5m])) > 0
        for: 6m
        labels: {severity: warning}
        annotations: {summary: "The apiserver on {{ $labels.instance }} cannot reach a destination"}
      - alert: GotunnelNodeNetworkDown
        expr: gotunnel_node_network_up == 0 or gotunnel_node_network_broken_routes > 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} does not route other Nodes through the tunnel"}
