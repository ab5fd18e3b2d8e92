# A server is lost for good. Its vote is taken away and given to another, which joins without having been there before.
title: A voter is replaced

topology: {servers: 3, spares: 1, clients: 2}

faults:
  - {do: replace_voter, who: follower, at: 5s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  leaderless: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 15s
