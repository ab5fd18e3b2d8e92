# An event loop, then the control plane, of a server hangs. The systemd watchdog kills it after 10 s and restarts it.
title: A server hangs under its watchdog

topology: {servers: 3, clients: 2, supervised: true, faults_build: true}
# Light traffic: fault hooks need a debug build, which is ten times slower.
traffic: {new: 4, get: 4, lists: 0.1, list_bytes: 64KiB, uploads: 0.1, upload_bytes: 64KiB}

duration: 100s
faults:
  - {do: hang, part: loop, who: active, at: 3s, for: 1s}
  - {do: hang, part: control, who: leader, at: 50s, for: 1s}

without: [clean_logs]
expectations:
  failed_new: 5 per fault
  longest_silence: 3s
  restarted_within: 20s
  ports: kept
  recovered: 12s               # its streams are reset when the watchdog kills it
  agreement: 15s
