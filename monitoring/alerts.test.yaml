# promtool test rules alerts.test.yaml
# In each case all is well for 9 minutes, and the fault begins in the tenth.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'gotunnel_cluster_is_leader{job="a",instance="c1"}', values: 1x9 0x20}
      - {series: 'gotunnel_cluster_is_leader{job="a",instance="c2"}', values: 0x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: GotunnelNoLeader}
      - eval_time: 11m
        alertname: GotunnelNoLeader
        exp_alerts:
          - exp_labels: {job: a, severity: critical}
            exp_annotations: {summary: "The servers have no leader"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_leader_changes_total{job="a",instance="c1"}', values: 1x9 3+2x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelLeaderUnstable}
      - eval_time: 13m
        alertname: GotunnelLeaderUnstable
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations: {summary: "The leader keeps changing"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_peer_policy_differs{job="a",instance="c1",peer="c2"}', values: _x5 1x20}
    alert_rule_test:
      - {eval_time: 14m, alertname: GotunnelPolicyDiffers}
      - eval_time: 15m
        alertname: GotunnelPolicyDiffers
        exp_alerts:
          - exp_labels: {job: a, instance: c1, peer: c2, severity: warning}
            exp_annotations: {summary: "c1 and c2 have different policies in their own files"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_cluster_split{job="a",instance="c1"}', values: _x5 1x5}
    alert_rule_test:
      - {eval_time: 5m, alertname: GotunnelClusterSplit}
      - eval_time: 6m
        alertname: GotunnelClusterSplit
        exp_alerts:
          - exp_labels: {job: a, severity: critical}
            exp_annotations: {summary: "A restore or a reverted snapshot has split the cluster"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_cluster_members{job="a",instance="c1",state="dead"}', values: 0x9 1x20}
      - {series: 'gotunnel_cluster_members{job="a",instance="c1",state="alive"}', values: 3x9 2x20}
    alert_rule_test:
      - {eval_time: 11m, alertname: GotunnelServerDown}
      - eval_time: 12m
        alertname: GotunnelServerDown
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations: {summary: "A server is down"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_client_missing{job="a",instance="c1",client="w1"}', values: _x10 1x20}
    alert_rule_test:
      - {eval_time: 11m, alertname: GotunnelClientMissing}
      - eval_time: 12m
        alertname: GotunnelClientMissing
        exp_alerts:
          - exp_labels: {job: a, client: w1, severity: warning}
            exp_annotations: {summary: "w1 has no link to any server"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_client_links_lost_total{job="a",instance="c1",client="w1"}', values: 0x15 1 1 2 2 3 3 4x20}
      - {series: 'gotunnel_client_links_lost_total{job="a",instance="c2",client="w1"}', values: 0x15 1 1 2 2 3 3 4x20}
      - {series: 'gotunnel_client_links_lost_total{job="a",instance="c1",client="w2"}', values: 9x15 10x26}
    alert_rule_test:
      - {eval_time: 21m, alertname: GotunnelClientFlapping}
      - eval_time: 22m
        alertname: GotunnelClientFlapping
        exp_alerts:
          - exp_labels: {job: a, client: w1, severity: warning}
            exp_annotations: {summary: "w1 keeps losing its link"}
      - {eval_time: 35m, alertname: GotunnelClientFlapping}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_service_healthy{job="a",instance="c1",service="apiserver"}', values: 1x9 0x20}
    alert_rule_test:
      - {eval_time: 11m, alertname: GotunnelServiceUnhealthy}
      - eval_time: 12m
        alertname: GotunnelServiceUnhealthy
        exp_alerts:
          - exp_labels: {job: a, instance: c1, service: apiserver, severity: warning}
            exp_annotations: {summary: "apiserver has no healthy target on c1"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_service_healthy{job="a",instance="c1",service="apiserver"}', values: 0x30}
      - {series: 'gotunnel_service_healthy{job="a",instance="c2",service="apiserver"}', values: 1x9 0x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: GotunnelServiceDown}
      - eval_time: 11m
        alertname: GotunnelServiceDown
        exp_alerts:
          - exp_labels: {job: a, service: apiserver, severity: critical}
            exp_annotations: {summary: "apiserver has no healthy target on any server"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_streams_reset_total{job="a",instance="c1",reason="session_ended"}', values: 0x9 4x20}
      - {series: 'gotunnel_streams_reset_total{job="a",instance="c1",reason="cancelled"}', values: 0+5x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelConnectionsLost}
      - eval_time: 10m
        alertname: GotunnelConnectionsLost
        exp_alerts:
          - exp_labels: {job: a, instance: c1, reason: session_ended, severity: warning}
            exp_annotations: {summary: "c1 reset connections because a session ended"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_handshake_failures_total{job="a",instance="c1",reason="authentication"}', values: 0x9 1+1x20}
      - {series: 'gotunnel_handshake_failures_total{job="a",instance="c1",reason="tls"}', values: 0+9x30}
      - {series: 'gotunnel_handshake_failures_total{job="a",instance="c2",reason="version"}', values: 0x9 1+1x20}
    alert_rule_test:
      - {eval_time: 15m, alertname: GotunnelClientsRefused}
      - eval_time: 16m
        alertname: GotunnelClientsRefused
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: warning}
            exp_annotations: {summary: "c1 keeps refusing a client"}
          - exp_labels: {job: a, instance: c2, severity: warning}
            exp_annotations: {summary: "c2 keeps refusing a client"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_protocol_violations_total{job="a",instance="c1",kind="malformed"}', values: 0x9 1x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelProtocolViolation}
      - eval_time: 10m
        alertname: GotunnelProtocolViolation
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: warning}
            exp_annotations: {summary: "c1 ended a session for a protocol error"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_memory_bytes{job="a",instance="c1"}', values: 70x9 90x20}
      - {series: 'gotunnel_memory_budget_bytes{job="a",instance="c1"}', values: 100x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: GotunnelMemoryBudgetHigh}
      - eval_time: 11m
        alertname: GotunnelMemoryBudgetHigh
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: critical}
            exp_annotations: {summary: "c1 refuses new streams for lack of memory"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_accept_pauses_total{job="a",instance="c1"}', values: 0x9 10+10x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelOutOfFileDescriptors}
      - eval_time: 10m
        alertname: GotunnelOutOfFileDescriptors
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: critical}
            exp_annotations: {summary: "c1 has run out of file descriptors"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_watchdog_margin_ratio{job="a",instance="c1",which="now"}', values: 1x9 0.5x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelEventLoopStalled}
      - eval_time: 10m
        alertname: GotunnelEventLoopStalled
        exp_alerts:
          - exp_labels: {job: a, instance: c1, which: now, severity: warning}
            exp_annotations: {summary: "c1 was slow to answer its watchdog"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_certificate_expiry_timestamp_seconds{job="a",instance="c1",which="own"}', values: 2592570x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: GotunnelCertificateExpiring}
      - eval_time: 10m
        alertname: GotunnelCertificateExpiring
        exp_alerts:
          - exp_labels: {job: a, instance: c1, which: own, severity: warning}
            exp_annotations: {summary: "A certificate of c1 expires within 30 days"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_kubernetes_view_synced{job="a",instance="c1"}', values: 1x30}
      - {series: 'gotunnel_kubernetes_errors_total{job="a",instance="c1"}', values: 0x9 3+3x20}
    alert_rule_test:
      - {eval_time: 15m, alertname: GotunnelKubernetesViewStale}
      - eval_time: 16m
        alertname: GotunnelKubernetesViewStale
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: warning}
            exp_annotations: {summary: "c1 cannot read the Kubernetes API"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_egress_requests_total{job="a",instance="c1",code="503"}', values: 0x9 2+2x20}
      - {series: 'gotunnel_egress_requests_total{job="a",instance="c1",code="200"}', values: 0+9x30}
    alert_rule_test:
      - {eval_time: 15m, alertname: GotunnelEgressFailing}
      - eval_time: 16m
        alertname: GotunnelEgressFailing
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: warning}
            exp_annotations: {summary: "The apiserver on c1 cannot reach a destination"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_node_network_up{job="a",instance="c1"}', values: 1x9 0x20}
      - {series: 'gotunnel_node_network_up{job="a",instance="w1"}', values: 1x30}
      - {series: 'gotunnel_node_network_broken_routes{job="a",instance="w1"}', values: 0x9 2x20}
    alert_rule_test:
      - {eval_time: 11m, alertname: GotunnelNodeNetworkDown}
      - eval_time: 12m
        alertname: GotunnelNodeNetworkDown
        exp_alerts:
          - exp_labels: {job: a, instance: c1, severity: critical}
            exp_annotations: {summary: "c1 does not route other Nodes through the tunnel"}
          - exp_labels: {job: a, instance: w1, severity: critical}
            exp_annotations: {summary: "w1 does not route other Nodes through the tunnel"}
  - interval: 1m
    input_series:
      - {series: 'gotunnel_machine_risk{job="a",instance="c1",machine="w1",risk="redundancy"}', values: _x10 1x20}
      - {series: 'gotunnel_machine_risk{job="a",instance="c2",machine="w1",risk="redundancy"}', values: _x10 1x20}
      - {series: 'gotunnel_machine_risk{job="a",instance="c1",machine="w2",risk="state_dir"}', values: _x10 1x20}
    alert_rule_test:
      - {eval_time: 19m, alertname: GotunnelNoRedundancy}
      - {eval_time: 19m, alertname: GotunnelRestartWouldFail}
      - eval_time: 20m
        alertname: GotunnelNoRedundancy
        exp_alerts:
          - exp_labels: {job: a, machine: w1, risk: redundancy, severity: warning}
            exp_annotations: {summary: "w1 would not outlast the loss of one controller"}
      - eval_time: 20m
        alertname: GotunnelRestartWouldFail
        exp_alerts:
          - exp_labels: {job: a, machine: w2, risk: state_dir, severity: warning}
            exp_annotations: {summary: "w2 has a fault that waits for a restart: state_dir"}
