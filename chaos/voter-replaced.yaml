# A server is lost for good. It is removed from the voters, and a new server joins in its place.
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
