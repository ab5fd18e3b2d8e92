# The network between a worker and its active server drops everything, without a word. The client's other link takes the new
# connections within moments; what runs over the dead one ends when it is known to be dead.
title: The link to the active server goes silent

topology: {network: namespaces, servers: 3, clients: 2}

faults:
  - {do: cut, between: [worker-1, active], every: 30s, first: 3s, for: 14s}

expectations:
  failed_new: 2 per fault
  slowest_new: 300ms
  longest_silence: 500ms
  failed_get: 20%              # those of the one HTTP/2 connection that was on the dead link, until it is found dead
  latest_event: 11s            # known to be dead within 10 s at most; then the watch is made again
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 12s
