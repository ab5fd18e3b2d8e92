# A server gets 5 % of a CPU for a few seconds: slow, but not dead.
title: A server is starved of CPU

topology: {servers: 3, clients: 2}

faults:
  - {do: starve, who: each server, share: 5%, every: 15s, first: 3s, for: 8s}

expectations:
  failed_new: 2 per fault
  longest_silence: 3s
  latest_event: 5s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
