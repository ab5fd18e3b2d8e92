# A short mixture for every day: the leader is killed, an apiserver dies, a server hangs, a server is restarted in order.
title: A bit of everything, in a minute

topology: {servers: 3, clients: 2, server: ["drain_timeout: 5s"]}

duration: 45s
faults:
  - {do: kill, who: leader, at: 3s, for: 2s}
  - {do: kill, who: active apiserver, at: 12s, for: 3s}
  - {do: stop, who: active, at: 21s, for: 5s}
  - {do: restart, who: follower, at: 34s}

expectations:
  failed_new: 2 per fault      # those that were under way on what was taken away
  longest_silence: 1s          # a stopped server gives no sign: the other link is tried after a moment
  latest_event: 6s
  leaderless: 2s               # a killed leader is replaced at once, one that hangs when its lease is over
  false_deaths: none
  ports: kept
  agreement: 10s
  recovered: 3s
