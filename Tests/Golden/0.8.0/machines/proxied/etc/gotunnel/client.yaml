# Written by gotunnelctl. Add your own keys here, or in client.d/*.yaml beside this file.
# All keys: /usr/share/doc/gotunnel/docs/reference/configuration.md
# Apply changes with: gotunnelctl reload --socket /run/golden/machines/proxied/run/gotunnel/client.sock
# $CREDENTIALS_DIRECTORY/secret_NAME is the file secrets/NAME in this directory.
client:
  # The token is valid for this name only.
  name: "proxied"
  token_file: $CREDENTIALS_DIRECTORY/secret_worker-token
  # The controllers to dial first. Those that join later are found automatically.
  server_addrs: ["127.0.0.1:17001"]
  proxy: "socks5://user@127.0.0.1:1080"
  proxy_password_file: $CREDENTIALS_DIRECTORY/secret_proxy-password
  state_dir: "/run/golden/machines/proxied/var/lib/gotunnel/client"
  admin: {socket: "/run/golden/machines/proxied/run/gotunnel/client.sock"}

  # A forward listens on this machine and connects to a service of the controllers.
  # forwards:
  #   - {listen: "127.0.0.1:8080", service: web}

  # An exposure lets the controllers reach an address on this side. gotunnelctl expose adds one, too.
  # With remote_port, they also listen on a port for it; 0 lets them pick a free one.
  # exposures:
  #   - {name: app, target: "127.0.0.1:3000", remote_port: 0}
