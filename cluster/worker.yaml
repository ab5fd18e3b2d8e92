# A worker of the three servers. Install as /etc/gotunnel/client.yaml; it needs the token, never the cluster secret.
# For the systemd units, remove state_dir and place the token as in docs/systemd.md.
client:
  name: worker-1                         # unique for each worker
  token_file: /etc/gotunnel/token
  server_addrs: ["203.0.113.11:17000", "203.0.113.12:17000", "203.0.113.13:17000"]
  links: 2                               # with a standby link, losing a server does not delay new connections
  state_dir: /var/lib/gotunnel
  forwards:
    - {listen: "127.0.0.1:6443", service: apiserver}
  exposures:
    # A port unique to this worker. The apiserver dials what the kubelet reports: the kubelet's own "port:" must be the same.
    - {name: kubelet, target: "127.0.0.1:20101", remote_port: 20101}
    - {name: ssh, target: "127.0.0.1:22", remote_port: 0}                # a dynamic port, which stays assigned
