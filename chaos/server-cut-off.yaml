# A server, sometimes the leader, is partitioned from all other hosts and then reconnected.
title: A server is isolated

topology: {network: namespaces, servers: 3, clients: 2}

faults:
  - {do: cut, who: leader, from: everyone, every: 25s, first: 3s, for: 8s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  failed_get: 25%              # those on the dead link, until it times out
  latest_event: 11s
  leaderless: 5s               # its lease must expire, and the others must notice
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
