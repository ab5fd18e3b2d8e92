# The leader is killed, and then each server in turn, while its apiserver lives. Connections to the apiservers travel as
# packets, which another controller forwards meanwhile, so none is reset.
title: Servers are killed under the node network

# A worker for each controller's address, and one for the ClusterIP.
topology: {network: namespaces, node_network: true, servers: 3, clients: 4, links: 3}

# A stream through a mapped port ends with its server.
traffic: {new: 10, get: 10, watches: 6, execs: 3, lists: 0.25, uploads: 0.25, mapped: 0}

# A server stays down for longer than a link's heartbeat timeout. All four kills fit into 40 s.
faults:
  - {do: kill, who: leader, at: 1s, for: 6s}
  - {do: kill, who: each server, every: 10s, first: 11s, for: 6s}

expectations:
  broken: 0
  failed_new: 0
  failed_get: 0
  failed_list: 0
  failed_upload: 0
  longest_silence: 2s          # a lost SYN is repeated after 1 s
  latest_event: 2s
  false_deaths: none
  agreement: 10s
