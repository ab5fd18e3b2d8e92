# One client that makes a Service of this cluster reachable at a port of the servers. Needs secret.yaml.
# Adapt the image, name, server_addrs and exposures. See docs/tasks/containers.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gotunnel-client
data:
  client.yaml: |
    client:
      name: site
      server_addrs: ["203.0.113.11:17000"]
      token_file: /etc/gotunnel/secrets/token
      exposures:
        - {name: web, target: "web.default.svc:80", remote_port: 20080}
      admin: {addr: "0.0.0.0:17081"}    # probes and metrics; read-only
      limits: {memory_budget: 128MiB}    # half of the container's memory limit
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gotunnel-client
spec:
  replicas: 1    # a second one waits as a backup
  # The new pod connects as a backup, and takes over the ports when the old one is told to stop.
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: gotunnel-client}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gotunnel-client}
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
          configMap: {name: gotunnel-client}
        - name: token
          secret: {secretName: gotunnel-client, defaultMode: 0440}
        - name: run    # the admin socket, for gotunnelctl
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
