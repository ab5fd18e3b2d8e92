# Part of kubeadm's ClusterConfiguration (v1beta4). Merge it with what is under apiServer already.
apiServer:
  extraArgs:
    - name: egress-selector-config-file
      value: /etc/kubernetes/egress-selector.yaml
    # By name, because workers in different networks can have the same address.
    - name: kubelet-preferred-address-types
      value: Hostname,InternalIP
  extraVolumes:
    - name: egress-selector
      hostPath: /etc/kubernetes/egress-selector.yaml
      mountPath: /etc/kubernetes/egress-selector.yaml
      pathType: File
      readOnly: true
    # The directory and not the socket: the apiserver must start before the socket exists, and see a new one.
    - name: gotunnel-egress
      hostPath: /run/gotunnel-egress
      mountPath: /run/gotunnel-egress
      pathType: DirectoryOrCreate
