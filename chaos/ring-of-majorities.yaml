# Five servers in a ring, each reaching only its two neighbours. Each sees a majority, and no two see the same one.
title: A ring of overlapping majorities

topology: {network: namespaces, servers: 5, clients: 2}

faults:
  - {do: ring, every: 25s, first: 3s, for: 12s}

expectations:
  failed_new: 0                # the workers reach all servers
  failed_get: 0
  broken: 10 per fault         # streams to kubelets that were relayed over a cut link
  leaderless: 6s
  false_deaths: none
  ports: kept
  agreement: 12s
