# Two of etcd's three members are down for a minute. Traffic and known ports go on; new ports wait, and every server says why.
title: etcd loses its quorum for a minute

topology: {engine: etcd, servers: 3, clients: 2}
traffic: {new: 5, get: 10, lists: 0.2, list_bytes: 256KiB, uploads: 0.2, upload_bytes: 128KiB, watches: 2, execs: 1, mapped: 1,
  new_ports: 0.25}

duration: 70s
settle: 20s
faults:
  - {do: kill, who: etcd majority, at: 2s, for: 60s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0
  longest_silence: 1s
  deaths: none
  leaders: one_at_a_time
  ports: kept
  new_ports: 15s               # counted from the return of the quorum; etcd renews the old leader's lease when it restarts
  etcd_outage_reported: 12s
  agreement: 15s
