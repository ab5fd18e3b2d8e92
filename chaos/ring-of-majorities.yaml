# Five servers in a ring: each reaches its two neighbours only. Everyone sees a majority, no two the same one.
title: A ring in which everyone sees another majority

topology: {network: namespaces, servers: 5, clients: 2}

faults:
  - {do: ring, every: 25s, first: 3s, for: 12s}

expectations:
  failed_new: 0                # the workers reach all servers
  failed_get: 0
  broken: 10 per fault         # streams to kubelets that one server passed on to another, over a link that is cut
  leaderless: 6s
  false_deaths: none
  ports: kept
  agreement: 12s
