# 300 idle clients lose their links at once and reconnect; a server is killed. The other clients must not notice.
title: A fleet reconnects

topology: {servers: 3, clients: 2, fleet: 300}

settle: 20s
faults:
  - {do: drop_fleet, who: all clients, every: 30s, first: 3s, for: 2s}
  - {do: kill, who: each server, every: 30s, first: 18s, for: 2s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  latest_event: 3s
  leaderless: 2s
  false_deaths: none
  ports: kept
  agreement: 20s
