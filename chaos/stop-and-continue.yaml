# The active server is paused (SIGSTOP) and resumed. No connection closes and no process exits.
title: A server is paused for a few seconds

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
