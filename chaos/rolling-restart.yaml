# Each server in turn is drained and restarted, as for an upgrade without a handoff.
title: A rolling restart of all servers

topology: {servers: 3, clients: 2, server: ["drain_timeout: 5s"]}

duration: 80s
faults:
  - {do: restart, who: each server, every: 20s, first: 2s}

expectations:
  failed_new: 0
  failed_get: 1 per fault      # one on the HTTP/2 connection at the drain deadline
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 2s
  leaderless: 1s               # leadership is transferred
  false_deaths: none
  ports: kept
  recovered: 2s
  agreement: 10s
