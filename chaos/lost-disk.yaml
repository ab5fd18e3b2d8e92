# A server is killed and returns with an empty disk. It has no vote until it is added again; everything else continues.
title: A server loses its disk

topology: {servers: 3, clients: 2}

faults:
  - {do: kill_and_lose_disk, who: controller-2, at: 5s, for: 3s}

expectations:
  failed_new: 2 per fault
  longest_silence: 1s
  leaderless: 2s
  ports: kept
  recovered: 4s
  agreement: 15s
