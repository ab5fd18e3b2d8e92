# All kinds of fault at seeded random times, for an hour. A majority of the servers always stays untouched.
title: Everything at once

topology: {network: namespaces, servers: 5, clients: 3, disk: 8MiB, server: ["drain_timeout: 3s"]}
traffic: {new: 10, get: 10, watches: 6, execs: 3, lists: 0.2, uploads: 0.2}

duration: 1h
settle: 20s
faults:
  - {do: kill, who: any server, random: 10s..40s, for: 500ms..5s}
  - {do: kill, who: leader, random: 30s..90s, for: 500ms..3s}
  - {do: stop, who: any server, random: 30s..90s, for: 1s..8s}
  - {do: restart, who: any server, random: 40s..120s}
  - {do: upgrade, who: any server, random: 40s..120s}
  - {do: upgrade, who: any client, random: 60s..180s}
  - {do: drain, who: any server, random: 60s..180s, for: 2s..8s}
  - {do: reset, who: any client, random: 10s..40s}
  - {do: cut, who: any server, from: everyone, random: 40s..120s, for: 1s..8s}
  - {do: cut, between: [any client, any server], random: 20s..60s, for: 1s..10s}
  - {do: cut_one_way, between: [any server, any client], random: 60s..120s, for: 2s..8s}
  - {do: flap, between: [any client, any server], period: 500ms, random: 60s..180s, for: 3s..8s}
  - {do: starve, who: any server, share: 10%, random: 60s..180s, for: 2s..6s}
  - {do: fill_disk, who: any server, random: 120s..300s, for: 2s..6s}
  - {do: kill, who: any apiserver, random: 30s..90s, for: 1s..5s}
  - {do: kill, who: any client, random: 90s..240s, for: 1s..3s}

without: [clean_logs]
expectations:
  failed_new: 2%
  failed_get: 5%
  longest_silence: 12s
  ports: kept
  open_files: 200
  agreement: 20s
