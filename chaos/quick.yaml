# A short mix: the leader is killed, an apiserver dies, a server is stopped, and a server is restarted gracefully.
title: A mix of faults in one minute

topology: {servers: 3, clients: 2, server: ["drain_timeout: 5s"]}

duration: 45s
faults:
  - {do: kill, who: leader, at: 3s, for: 2s}
  - {do: kill, who: active apiserver, at: 12s, for: 3s}
  - {do: stop, who: active, at: 21s, for: 5s}
  - {do: restart, who: follower, at: 34s}

expectations:
  failed_new: 2 per fault      # those in flight on the victim
  longest_silence: 1s          # a stopped server is silent, so the open is hedged on the other link
  latest_event: 6s
  leaderless: 2s               # a killed leader is replaced at once, a stopped one when its lease expires
  false_deaths: none
  ports: kept
  agreement: 10s
  recovered: 3s
