# The leader is killed, and then each server in turn, while its apiserver lives. Connections to the apiservers travel as
# packets, which another controller forwards meanwhile, so none is reset.
title: Servers are killed under the node network

# A worker for each controller's address, and one for the ClusterIP.
topology: {network: namespaces, node_network: true, servers: 3, clients: 4, links: 3}

# A stream through a mapped port ends with its server. The rest is light enough for the debug build of the mutant.
traffic: {new: 2, get: 4, watches: 3, execs: 2, lists: 0.2, list_bytes: 128KiB, uploads: 0.2, upload_bytes: 64KiB, mapped: 0}

# A server stays down for longer than a link's heartbeat timeout. All four kills fit into 40 s.
faults:
  - {do: kill, who: leader, at: 3s, for: 6s}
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
