# On every controller as /etc/gotunnel/server.yaml; see docs/kubernetes.md. The server takes the host's name.
# The two "advertise" lines differ between controllers. With a single controller, delete the section "cluster".
server:
  advertise: ["203.0.113.11:17000"]      # where workers reach this controller
  cluster:
    advertise: "10.0.0.11:17000"         # where the other controllers reach it
    peers: ["10.0.0.11:17000", "10.0.0.12:17000", "10.0.0.13:17000"]
    secret_file: $CREDENTIALS_DIRECTORY/secret_cluster-secret
  tls:
    certificate: /etc/gotunnel/server.crt
    key: $CREDENTIALS_DIRECTORY/secret_server.key
    client_ca: /etc/gotunnel/ca.crt
  kubernetes:
    kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig
  egress:
    socket: /run/gotunnel-egress/egress.sock
