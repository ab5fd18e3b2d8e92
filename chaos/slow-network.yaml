# A round trip between any two hosts takes 40 ms, with periods of packet loss and of low bandwidth.
title: A slow and lossy network

topology: {network: namespaces, servers: 3, clients: 2, round_trip: 40ms}
traffic: {lists: 0.2, uploads: 0.2}

faults:
  - {do: loss, who: any server, share: 2%, every: 20s, first: 2s, for: 10s}
  - {do: rate, who: worker-1, bytes_per_second: 500KiB, every: 30s, first: 12s, for: 10s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0
  longest_silence: 3s
  latest_event: 4s
  leaderless: 3s
  false_deaths: none
  ports: kept
  agreement: 15s
