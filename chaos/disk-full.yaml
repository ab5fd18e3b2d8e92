# The disk of a server's state has no byte left for a while. Traffic needs none.
title: The disk of a server is full

topology: {servers: 3, clients: 2, disk: 4MiB}

faults:
  - {do: fill_disk, who: each server, every: 20s, first: 3s, for: 8s}

# The server says in its log that it cannot write.
without: [clean_logs]
expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
