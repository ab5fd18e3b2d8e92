# The token is replaced step by step, as the guide says: servers take both, clients get the new one, the old one goes.
title: Tokens are rotated

topology: {servers: 3, clients: 2}

faults:
  - {do: rotate_token, every: 25s, first: 3s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0                    # a client takes the new token by an upgrade of itself: its connections go on
  longest_silence: 2s
  leaderless: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 10s
