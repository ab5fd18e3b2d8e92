# The client's token, for deployment.yaml or daemonset.yaml. docs/tasks/containers.md says where to get one.
apiVersion: v1
kind: Secret
metadata:
  name: gotunnel-client
stringData:
  token: REPLACE-WITH-THE-TOKEN
