# A server reaches its peers and clients, but not etcd. As leader it steps down before another takes over. It says that it cannot
# reach etcd, and still gets new ports through its peers.
title: A server is cut off from etcd only

topology: {engine: etcd, servers: 3, clients: 2}
traffic: {new: 5, get: 10, lists: 0.2, list_bytes: 256KiB, uploads: 0.2, upload_bytes: 128KiB, watches: 2, execs: 1, mapped: 1,
  new_ports: 0.25}

faults:
  - {do: cut_from_etcd, who: leader, every: 60s, first: 2s, for: 20s}
  - {do: cut_from_etcd, who: follower, every: 60s, first: 36s, for: 20s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0
  longest_silence: 1s
  deaths: none
  leaders: one_at_a_time
  leaderless: 5s
  ports: kept
  new_ports: 10s               # the lease of 5 s must expire
  etcd_outage_reported: 12s
  agreement: 10s
