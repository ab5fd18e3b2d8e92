# On every controller as /etc/kubernetes/egress-selector.yaml.
# Only "cluster" is listed, so the apiserver still dials etcd and webhooks with a URL itself.
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
  - name: cluster
    connection:
      proxyProtocol: HTTPConnect
      transport:
        uds:
          udsName: /run/gotunnel-egress/egress.sock
