# A client on every node, each of which makes its node's SSH port reachable at a port that the servers pick. Needs secret.yaml,
# with a token for the names node-*. Adapt the image, server_addrs and exposures. See docs/tasks/containers.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gotunnel-node
data:
  client.yaml: |
    client:
      name: node-${NODE_NAME}
      server_addrs: ["203.0.113.11:17000"]
      token_file: /etc/gotunnel/secrets/token
      exposures:
        - {name: ssh, target: "[${NODE_IP}]:22", remote_port: 0}    # brackets, in case it is IPv6
      admin: {addr: "0.0.0.0:17081"}    # probes and metrics; read-only
      limits: {memory_budget: 128MiB}    # half of the container's memory limit
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: gotunnel-node
spec:
  # The new pod connects as a backup, and takes over the ports when the old one is told to stop.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: gotunnel-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gotunnel-node}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532    # lets the client read its token
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: client
          image: localhost/gotunnel-client:0.9.0
          args: [--config, /etc/gotunnel/config/client.yaml]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
          ports:
            - {name: admin, containerPort: 17081}
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
          # Not /readyz: a restart does not bring an unreachable server back.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/gotunnel/config, readOnly: true}
            - {name: token, mountPath: /etc/gotunnel/secrets, readOnly: true}
            - {name: run, mountPath: /run/gotunnel}
      volumes:
        - name: config
          configMap: {name: gotunnel-node}
        - name: token
          secret: {secretName: gotunnel-client, defaultMode: 0440}
        - name: run    # the admin socket, for gotunnelctl
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
