# The apiserver behind the active server dies, and the other servers take over its clients. Then all apiservers pause.
title: Apiservers die

topology: {servers: 3, clients: 2}

duration: 70s
faults:
  - {do: kill, who: active apiserver, every: 14s, first: 2s, for: 4s}
  - {do: stop, who: all apiservers, at: 65s, for: 2s}

expectations:
  failed_new: 5 per fault
  longest_silence: 3s
  latest_event: 12s
  leaderless: 1s
  false_deaths: none
  ports: kept
  recovered: 3s
  agreement: 10s
