# A server is cut off from everybody, the leader as well; then it comes back.
title: A server is alone in its network

topology: {network: namespaces, servers: 3, clients: 2}

faults:
  - {do: cut, who: leader, from: everyone, every: 25s, first: 3s, for: 8s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  failed_get: 25%              # those of the connection that was on the dead link, until it is found dead
  latest_event: 11s
  leaderless: 5s               # its lease has to end, and the others have to notice
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
