# Packets from the active server to a worker are dropped while the other direction works, then the reverse.
title: Links fail in one direction

topology: {network: namespaces, servers: 3, clients: 2}

duration: 80s
faults:
  - {do: cut_one_way, between: [active, worker-1], every: 40s, first: 3s, for: 8s}
  - {do: cut_one_way, between: [worker-1, active], every: 40s, first: 23s, for: 8s}

expectations:
  failed_new: 2 per fault
  slowest_new: 300ms
  longest_silence: 500ms
  failed_get: 0
  broken: 0
  latest_event: 11s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 12s
