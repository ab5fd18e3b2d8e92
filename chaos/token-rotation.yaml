# The token is rotated step by step: servers accept both, clients switch to the new one, the old one is removed.
title: Tokens are rotated

topology: {servers: 3, clients: 2}

faults:
  - {do: rotate_token, every: 25s, first: 3s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0                    # a client picks up the token with a live upgrade, which keeps its connections
  longest_silence: 2s
  leaderless: 1s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 10s
