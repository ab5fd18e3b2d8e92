# Services are killed and systemd restarts them. Then each is restarted, handing over its connections.
title: Services are killed and restarted under systemd

topology: {servers: 3, clients: 2, supervised: true}

duration: 80s
faults:
  - {do: kill, who: each server, every: 20s, first: 2s, for: 1s}
  - {do: restart, who: each peer, every: 20s, first: 12s}

expectations:
  failed_new: 5 per fault
  longest_silence: 2s
  restarted_within: 5s
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
