# A server, then a client, runs out of file descriptors for a while and has only its reserve left.
title: File descriptors run out

topology: {servers: 3, clients: 2}

duration: 80s
faults:
  - {do: exhaust_files, who: each server, more: 8, every: 25s, first: 3s, for: 6s}
  - {do: exhaust_files, who: worker-2, more: 8, every: 50s, first: 18s, for: 5s}

without: [clean_logs]
expectations:
  failed_new: 5%
  longest_silence: 7s          # the client cannot accept connections
  false_deaths: none
  ports: kept
  recovered: 4s
  open_files: 60
  agreement: 12s
