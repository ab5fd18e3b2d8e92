# All connections of a worker break, again and again: for a moment its network carries nothing, and in the middle of that they are
# reset. What was under way is lost with them; the sessions send it again over new ones, byte for byte.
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
  broken: 0                    # a session that is resumed loses nothing
  longest_silence: 2500ms      # the cut, and what it takes to dial again
  leaderless: 1s
  false_deaths: none
  ports: kept
  agreement: 10s
