# The active server stands still (SIGSTOP) and goes on later: no connection tells anybody, and no process has ended.
title: A server stands still for some seconds

topology: {servers: 3, clients: 2}

faults:
  - {do: stop, who: active, every: 16s, first: 2s, for: 7s}

expectations:
  failed_new: 1 per fault
  slowest_new: 300ms
  longest_silence: 500ms
  latest_event: 9s
  leaderless: 4s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
