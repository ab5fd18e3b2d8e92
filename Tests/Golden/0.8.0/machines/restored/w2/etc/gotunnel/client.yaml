# Written by gotunnelctl. Add your own keys here, or in client.d/*.yaml beside this file.
# All keys: /usr/share/doc/gotunnel/docs/reference/configuration.md
# Apply changes with: gotunnelctl reload --socket /run/golden/machines/restored/w2/run/gotunnel/client.sock
# $CREDENTIALS_DIRECTORY/secret_NAME is the file secrets/NAME in this directory.
client:
  # The token is valid for this name only.
  name: "w2"
  token_file: $CREDENTIALS_DIRECTORY/secret_worker-token
  # The controllers to dial first. Those that join later are found automatically.
  server_addrs: ["203.0.113.11:17000"]
  state_dir: "/run/golden/machines/restored/w2/var/lib/gotunnel/client"
  admin: {socket: "/run/golden/machines/restored/w2/run/gotunnel/client.sock"}

  # This machine is a Node: carry its apiserver traffic, and let the apiserver reach its kubelet and pods.
  kubernetes: {node_network: true}

  # A forward listens on this machine and connects to a service of the controllers.
  # forwards:
  #   - {listen: "127.0.0.1:8080", service: web}

  # An exposure lets the controllers reach an address on this side. gotunnelctl expose adds one, too.
  # With remote_port, they also listen on a port for it; 0 lets them pick a free one.
  # exposures:
  #   - {name: app, target: "127.0.0.1:3000", remote_port: 0}
