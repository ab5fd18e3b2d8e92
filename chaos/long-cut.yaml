# For a minute, nothing passes between a worker and one server. Its streams with that server go on through another, and return
# to the direct path afterwards.
title: A worker is cut from one server for a minute

topology: {network: namespaces, servers: 3, clients: 2}
streams: {count: 20, via: two_servers}

duration: 70s
faults:
  - {do: cut, between: [worker-1, active], at: 3s, for: 60s}

expectations:
  failed_new: 0
  failed_get: 0
  broken: 0
  affected_streams: survive
  latest_event: 5s             # the pause: the heartbeat timeout of 4 s, and a handshake
  longest_silence: 500ms
  false_deaths: none
  ports: kept
  agreement: 12s
