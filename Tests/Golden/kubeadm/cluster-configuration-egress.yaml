apiServer:
  extraArgs:
  - name: shutdown-watch-termination-grace-period
    value: 1s
  - name: egress-selector-config-file
    value: /etc/kubernetes/egress-selector.yaml
  - name: kubelet-preferred-address-types
    value: Hostname,InternalIP
  extraVolumes:
  - hostPath: /etc/kubernetes/egress-selector.yaml
    mountPath: /etc/kubernetes/egress-selector.yaml
    name: egress-selector
    pathType: File
    readOnly: true
  - hostPath: /run/gotunnel-egress
    mountPath: /run/gotunnel-egress
    name: gotunnel-egress
    pathType: DirectoryOrCreate
apiVersion: kubeadm.k8s.io/v1beta4
caCertificateValidityPeriod: 87600h0m0s
certificateValidityPeriod: 8760h0m0s
certificatesDir: /etc/kubernetes/pki
clusterName: kubernetes
controlPlaneEndpoint: k8s-api.internal:6443
controllerManager: {}
dns:
  imageTag: lab
encryptionAlgorithm: RSA-2048
etcd:
  external:
    caFile: ""
    certFile: ""
    endpoints:
    - http://10.0.0.10:2379
    keyFile: ""
imageRepository: localhost
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
networking:
  dnsDomain: cluster.local
  podSubnet: 10.244.0.0/16
  serviceSubnet: 10.96.0.0/12
proxy: {}
scheduler: {}
