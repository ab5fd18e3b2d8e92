# The leader is killed every five seconds. Mapped ports stay, traffic of other servers goes on, and there is never more than
# one leader in a term.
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
  recovered: 2s                # the next kill comes 3 s after a leader is back
  agreement: 10s
