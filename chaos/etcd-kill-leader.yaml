# etcd elects another leader while clients ask for new ports. No stream notices, and the ports are only delayed.
title: The leader of etcd is killed every 15 s

topology: {engine: etcd, servers: 3, clients: 2}
traffic: {new: 5, get: 10, lists: 0.2, list_bytes: 256KiB, uploads: 0.2, upload_bytes: 128KiB, watches: 2, execs: 1, mapped: 1,
  new_ports: 0.25}

duration: 45s
faults:
  - {do: kill, who: etcd leader, every: 15s, first: 1s, for: 8s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0
  longest_silence: 1s
  deaths: none
  leaders: one_at_a_time
  ports: kept
  new_ports: 12s               # etcd's election, and at worst one of our own after the lease has expired
  agreement: 10s
