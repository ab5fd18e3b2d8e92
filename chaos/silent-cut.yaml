# The network between a worker and its active server silently drops everything. New connections move to the standby link
# at once; streams on the dead link go on through another server when it times out.
title: The link to the active server goes silent

topology: {network: namespaces, servers: 3, clients: 2}

faults:
  - {do: cut, between: [worker-1, active], every: 30s, first: 3s, for: 14s}

expectations:
  failed_new: 2 per fault
  slowest_new: 300ms
  longest_silence: 500ms
  failed_get: 0                # those on the HTTP/2 connection over the dead link wait until it times out
  broken: 0
  latest_event: 5s             # the heartbeat timeout of 4 s, and a handshake
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 12s
