# The server that carries the traffic is killed repeatedly, and the clients' standby links take over.
title: The active server is killed every 8 s

topology: {servers: 3, clients: 2}

faults:
  - {do: kill, who: active, every: 8s, first: 2s, for: 3s}

expectations:
  failed_new: 2 per fault      # those in flight on it
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 2s             # a broken watch resumes at once
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 10s
