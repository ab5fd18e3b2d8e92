# Workers know only the address of a round-robin balancer. After a reset, two of three links reach the wrong server, which
# forwards them to the one that holds their session.
title: Links through a round-robin balancer are reset

topology: {servers: 3, clients: 2, balanced: true}
streams: {count: 20, via: two_servers}

faults:
  - {do: reset, who: all clients, random: 1s..6s}

expectations:
  failed_new: 0
  failed_get: 0
  failed_list: 0
  failed_upload: 0
  broken: 0
  affected_streams: survive
  longest_silence: 1s
  false_deaths: none
  ports: kept
  agreement: 10s               # includes two links to different servers for each worker
