# The server that carries the traffic is killed, again and again: the clients' other links take over.
title: The active server is killed every 8 s

topology: {servers: 3, clients: 2}

faults:
  - {do: kill, who: active, every: 8s, first: 2s, for: 3s}

expectations:
  failed_new: 2 per fault      # those under way on it at that moment
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 2s             # a watch that breaks is made again at once
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 10s
