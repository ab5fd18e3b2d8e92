# A client crashes, then a worker loses power and returns as a new instance. Its stale session must not lock it out.
title: Workers crash and reboot

topology: {network: namespaces, servers: 3, clients: 2}
streams: {count: 20, via: forward_and_mapped}

duration: 80s
faults:
  - {do: kill, who: worker-1, every: 25s, first: 2s, for: 1s}
  - {do: reboot, who: worker-1, every: 25s, first: 14s, for: 3s}

expectations:
  failed_new: 12%              # requests of the worker that is down
  longest_silence: 6s
  leaderless: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
