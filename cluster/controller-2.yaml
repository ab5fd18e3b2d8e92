# Server 2 of three. The files differ in name, advertise and cluster.advertise, nothing else.
# Install on 10.0.0.12 as /etc/gotunnel/server.yaml, with token and cluster-secret in /etc/gotunnel/secrets; see README.md.
server:
  name: controller-2
  addr: "0.0.0.0:17000"                  # clients and peers; the one port to open in a firewall
  advertise: ["203.0.113.12:17000"]      # where clients reach this server
  token_file: $CREDENTIALS_DIRECTORY/secret_token
  state_dir: /var/lib/gotunnel/server    # holds the vote: keep it, never copy it
  cluster:
    advertise: "10.0.0.12:17000"         # where peers reach this server: its own entry in the list
    peers: ["10.0.0.11:17000", "10.0.0.12:17000", "10.0.0.13:17000"]      # the same on all three
    secret_file: $CREDENTIALS_DIRECTORY/secret_cluster-secret
  services:
    apiserver:
      targets: ["127.0.0.1:6443"]
      health: {type: https, path: /readyz, insecure: true}
  exposures:
    bind: "127.0.0.1"                    # mapped ports are for local programs only
    ports: ["21000-21999"]               # for dynamic ports; the same on all three
  clients:
    "*": {ports: ["20000-21999"]}        # 20000-20999 are for the workers' fixed ports
