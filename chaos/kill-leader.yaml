# The leader is killed every five seconds. Mapped ports are kept, traffic through other servers continues, and no term has
# two leaders.
title: The leader is killed every 5 s

topology: {servers: 3, clients: 2}

faults:
  - {do: kill, who: leader, every: 5s, first: 1s, for: 1500ms}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  leaderless: 1s               # replaced well within the election timeout of 1 s
  false_deaths: none
  ports: kept
  recovered: 2s                # the next kill comes 3 s after the restart
  agreement: 10s
