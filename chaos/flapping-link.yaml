# The link between a worker and its active server keeps failing and recovering.
title: A link flaps

topology: {network: namespaces, servers: 3, clients: 2}

faults:
  - {do: flap, between: [worker-1, active], period: 700ms, every: 20s, first: 3s, for: 10s}

expectations:
  failed_new: 2 per fault
  longest_silence: 2s
  latest_event: 11s
  false_deaths: none
  ports: kept
  recovered: 4s
  agreement: 12s
