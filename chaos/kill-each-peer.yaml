# Every server and every client is killed in its turn (kill -9) and started again two seconds later.
# A stream that ran through what was killed ends at once and visibly; nothing else is touched.
title: Each peer is killed in turn

topology: {servers: 3, clients: 2}

faults:
  - {do: kill, who: each peer, every: 10s, first: 2s, for: 2s}

expectations:
  # A worker whose client is killed has no tunnel for two seconds: that is its own requests in two of five faults.
  failed_new: 6%
  failed_get: 6%
  longest_silence: 4s
  latest_event: 5s
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 10s
