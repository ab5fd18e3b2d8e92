# A server's clocks run 10 % fast, then 10 % slow.
title: A server's clocks drift

topology: {servers: 3, clients: 2, server: ["drain_timeout: 2s"]}

faults:
  - {do: clock, rate: 1.1, who: controller-1, at: 2s, for: 20s}
  - {do: clock, rate: 0.9, who: controller-2, at: 30s, for: 20s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  leaderless: 2s
  false_deaths: none
  ports: kept
  agreement: 12s
