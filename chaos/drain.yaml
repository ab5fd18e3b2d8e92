# A server is drained and undrained: new streams go elsewhere, existing ones finish.
title: Servers are drained and undrained

topology: {servers: 3, clients: 2, server: ["drain_timeout: 6s"]}

faults:
  - {do: drain, who: each server, every: 15s, first: 2s, for: 8s}

expectations:
  failed_new: 0
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 2s
  leaderless: 1s
  false_deaths: none
  ports: kept
  agreement: 10s
