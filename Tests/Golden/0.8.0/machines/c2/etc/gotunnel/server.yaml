# Written by gotunnelctl. Add your own keys here, or in server.d/*.yaml beside this file.
# All keys: /usr/share/doc/gotunnel/docs/reference/configuration.md
# Apply changes with: gotunnelctl reload --socket /run/golden/machines/c2/run/gotunnel/server.sock
# $CREDENTIALS_DIRECTORY/secret_NAME is the file secrets/NAME in this directory.
server:
  name: "c2"
  # The listener for workers and controllers, and where workers reach it.
  addr: "127.0.0.1:17002"
  advertise: ["127.0.0.1:17002"]
  # Enrolled workers need no entry here: see gotunnelctl invite.
  tokens: []
  state_dir: "/run/golden/machines/c2/var/lib/gotunnel/server"
  admin: {socket: "/run/golden/machines/c2/run/gotunnel/server.sock"}

  cluster:
    # Where the other controllers reach this one.
    advertise: "127.0.0.1:17002"
    # The controllers to dial first. Those that join later are found automatically.
    peers: ["127.0.0.1:17001", "127.0.0.1:17002"]
    secret_file: $CREDENTIALS_DIRECTORY/secret_cluster-secret

  # Route the apiserver's connections to kubelets, webhooks and aggregated APIs.
  kubernetes:
    kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig
  egress:
    socket: "/run/golden/machines/c2/run/gotunnel-egress/egress.sock"

  # A service is an address on this side that workers can forward connections to.
  # services:
  #   web: {targets: ["127.0.0.1:80"]}

  # Where the workers' exposures may listen. 0.0.0.0 opens them to the network, after a restart.
  exposures: {bind: 127.0.0.1, ports: ["20000-20999"]}
