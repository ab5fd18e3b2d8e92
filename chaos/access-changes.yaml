# The settings, a worker's credential and the membership change while servers crash and are cut off from each other. The fault
# change_access fails if a server that knows of a change acts against it.
title: Access changes under partitions and crashes

topology: {network: namespaces, servers: 3, clients: 2}
traffic: {new: 2, get: 4, lists: 0.2, list_bytes: 128KiB, uploads: 0.2, upload_bytes: 64KiB, watches: 2, execs: 1, mapped: 0}

faults:
  - {do: change_access, who: worker-2, every: 50s, first: 1s}
  - {do: cut, between: [leader, follower], random: 6s..12s, for: 3s..6s}
  - {do: kill, who: any server, random: 9s..18s, for: 2s}

expectations:
  agreement: 30s
