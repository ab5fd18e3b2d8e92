# Written by gotunnelctl. Add your own keys here, or in server.d/*.yaml beside this file.
# All keys: /usr/share/doc/gotunnel/docs/reference/configuration.md
# Apply changes with: gotunnelctl reload --socket /run/golden/machines/dual-stack/c1/run/gotunnel/server.sock
# $CREDENTIALS_DIRECTORY/secret_NAME is the file secrets/NAME in this directory.
server:
  name: "c1"
  # The listener for workers and controllers, and where workers reach it.
  addr: "[::]:17000"
  advertise: ["c1.example.com:17000"]
  # Enrolled workers need no entry here: see gotunnelctl invite.
  tokens: []
  state_dir: "/run/golden/machines/dual-stack/c1/var/lib/gotunnel/server"
  admin: {socket: "/run/golden/machines/dual-stack/c1/run/gotunnel/server.sock"}

  cluster:
    # Where the other controllers reach this one.
    advertise: "c1.example.com:17000"
    # The controllers to dial first. Those that join later are found automatically.
    peers: ["c1.example.com:17000"]
    secret_file: $CREDENTIALS_DIRECTORY/secret_cluster-secret

  # Route the apiserver's connections to kubelets, webhooks and aggregated APIs.
  kubernetes:
    kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig
    # Give each worker an address that every Node reaches.
    node_network: true
    node_cidr: "198.19.0.0/16"

  # A service is an address on this side that workers can forward connections to.
  services:
    apiserver: {targets: ["127.0.0.1:6443"], health: {type: tcp}}
  #   web: {targets: ["127.0.0.1:80"]}

  # Where the workers' exposures may listen. 0.0.0.0 opens them to the network, after a restart.
  exposures: {bind: 127.0.0.1, ports: ["20000-20999"]}
