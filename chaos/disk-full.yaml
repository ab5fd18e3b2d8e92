# A server's state disk is full for a while. Traffic does not depend on it.
title: A server's disk is full

topology: {servers: 3, clients: 2, disk: 4MiB}

faults:
  - {do: fill_disk, who: each server, every: 20s, first: 3s, for: 8s}

# The server logs the write error.
without: [clean_logs]
expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
