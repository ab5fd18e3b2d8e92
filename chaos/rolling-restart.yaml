# Each server is restarted in order, one after the other, as for a new version without a handoff: it drains first.
title: A rolling restart of all servers

topology: {servers: 3, clients: 2, server: ["drain_timeout: 5s"]}

duration: 80s
faults:
  - {do: restart, who: each server, every: 20s, first: 2s}

expectations:
  failed_new: 0
  failed_get: 1 per fault      # one that its HTTP/2 connection carries when the deadline comes
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 2s
  leaderless: 1s               # the lead is handed over
  false_deaths: none
  ports: kept
  recovered: 2s
  agreement: 10s
