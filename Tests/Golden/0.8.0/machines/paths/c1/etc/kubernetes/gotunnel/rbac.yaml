# What gotunnel-server may do in the cluster: read what it routes by. It writes nothing.
apiVersion: v1
kind: ServiceAccount
metadata: {name: gotunnel, namespace: kube-system}
automountServiceAccountToken: false
---
# Kubernetes fills in a token that does not expire. To revoke it for good, delete the ServiceAccount too.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: gotunnel-token
  namespace: kube-system
  annotations: {kubernetes.io/service-account.name: gotunnel}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: gotunnel}
rules:
  - {apiGroups: [""], resources: [nodes, services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: gotunnel}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: gotunnel}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: User, name: gotunnel}
  - {kind: ServiceAccount, name: gotunnel, namespace: kube-system}
---
# cluster-info holds the URL that kubeadm gives to workers. resourceNames applies to list and watch because the
# server selects by metadata.name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: gotunnel, namespace: kube-public}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [cluster-info], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: gotunnel, namespace: kube-public}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: gotunnel}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: User, name: gotunnel}
  - {kind: ServiceAccount, name: gotunnel, namespace: kube-system}
