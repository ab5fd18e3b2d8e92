# A server, then a client, can open hardly a file more for a while: what they keep for themselves is all that is left.
title: No file descriptors are left

topology: {servers: 3, clients: 2}

duration: 80s
faults:
  - {do: exhaust_files, who: each server, more: 8, every: 25s, first: 3s, for: 6s}
  - {do: exhaust_files, who: worker-2, more: 8, every: 50s, first: 18s, for: 5s}

without: [clean_logs]
expectations:
  failed_new: 5%
  longest_silence: 7s          # the worker whose client can accept nothing
  false_deaths: none
  ports: kept
  recovered: 4s
  open_files: 60
  agreement: 12s
