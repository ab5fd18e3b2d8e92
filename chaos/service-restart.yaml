# Every server and client is restarted in turn with `systemctl restart`. The new process takes over all connections.
title: Services are restarted in turn under systemd

topology: {servers: 3, clients: 2, supervised: true}

duration: 80s
faults:
  - {do: restart, who: each peer, every: 10s, first: 2s}

expectations:
  failed_new: 0
  failed_get: 0
  failed_list: 0
  failed_upload: 0
  broken: 0                    # no stream is lost
  longest_silence: 2s          # the pause of a restart
  leaderless: 3s
  false_deaths: none
  ports: kept
  recovered: 2s
  agreement: 10s
