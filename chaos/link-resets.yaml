# A worker's network drops everything for a moment, during which all its connections are reset. The data in flight is lost
# with them, and the sessions retransmit it over new connections.
title: The TCP connections of a worker's links are reset

topology: {network: namespaces, servers: 3, clients: 2}
traffic: {lists: 2, list_bytes: 4MiB, execs: 8}

faults:
  - {do: cut, between: [worker-1, all servers], every: 2s, first: 1800ms, for: 400ms}
  - {do: reset, who: worker-1, every: 2s, first: 2s}

expectations:
  failed_new: 0
  failed_get: 0
  failed_list: 0
  failed_upload: 0
  broken: 0                    # a resumed session loses nothing
  longest_silence: 2500ms      # the cut, plus the time to redial
  leaderless: 1s
  false_deaths: none
  ports: kept
  agreement: 10s
