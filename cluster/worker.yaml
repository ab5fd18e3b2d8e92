# A worker of the three servers. It needs the token, never the cluster secret.
# Install as /etc/gotunnel/client.yaml, with token in /etc/gotunnel/secrets; see README.md.
client:
  name: worker-1                         # unique for each worker
  token_file: $CREDENTIALS_DIRECTORY/secret_token
  server_addrs: ["203.0.113.11:17000", "203.0.113.12:17000", "203.0.113.13:17000"]
  links: 2                               # with a standby link, losing a server does not delay new connections
  state_dir: /var/lib/gotunnel/client
  forwards:
    - {listen: "127.0.0.1:6443", service: apiserver}
  exposures:
    # A port unique to this worker. The apiserver dials what the kubelet reports: the kubelet's own "port:" must be the same.
    - {name: kubelet, target: "127.0.0.1:20101", remote_port: 20101}
    - {name: ssh, target: "127.0.0.1:22", remote_port: 0}                # a dynamic port, which stays assigned
