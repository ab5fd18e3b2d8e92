# On every worker as /etc/gotunnel/client.yaml; see docs/kubernetes.md.
# The client takes the host's name, as the kubelet does. Set "name" if the Node is called something else.
client:
  server_addrs: ["203.0.113.11:17000", "203.0.113.12:17000", "203.0.113.13:17000"]
  tls:
    certificate: /etc/gotunnel/client.crt
    key: $CREDENTIALS_DIRECTORY/secret_client.key
    ca: /etc/gotunnel/ca.crt
  kubernetes: {}
