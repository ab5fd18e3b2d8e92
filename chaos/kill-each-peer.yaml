# Every server and client is killed in turn (SIGKILL) and restarted two seconds later. Streams through the killed process
# are reset at once; no others are affected.
title: Each peer is killed in turn

topology: {servers: 3, clients: 2}

faults:
  - {do: kill, who: each peer, every: 10s, first: 2s, for: 2s}

expectations:
  # A worker has no tunnel while its own client is down, which is two faults in five.
  failed_new: 6%
  failed_get: 6%
  longest_silence: 4s
  latest_event: 5s
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 10s
