# Each server and client is upgraded in place (gotunnelctl upgrade), and every stream continues.
title: A rolling upgrade of everything

topology: {servers: 3, clients: 2}

faults:
  - {do: upgrade, who: each peer, every: 8s, first: 2s}

expectations:
  failed_new: 0
  failed_get: 0
  failed_list: 0
  failed_upload: 0
  broken: 0                    # no stream is lost
  longest_silence: 1500ms      # the pause of a handoff
  leaderless: 2s
  false_deaths: none
  ports: kept
  recovered: 2s
  agreement: 10s
