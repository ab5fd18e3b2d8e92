/// Commented examples to start from. Each loads as it stands once the secret files that it names exist.
package enum ConfigExamples {
    package enum Kind: String, Sendable, CaseIterable {
        case server, client, cluster
    }

    /// The text of an example, ending in a newline.
    package static func text(for kind: Kind) -> String {
        switch kind {
        case .server: server
        case .client: client
        case .cluster: cluster
        }
    }

    private static let server = """
        # A single gotunnel-server. Durations: 500ms, 2s, 1m. Sizes: 64KiB, 16MiB. Commented keys are optional.
        server:
          # name: controller-1                 # default: the host's name
          addr: "0.0.0.0:17000"                # clients connect here; one firewall rule

          # One shared token (gotunnelctl token new --output /etc/gotunnel/token), the same on the clients,
          token_file: /etc/gotunnel/token
          # or, better, one for each client: its holder cannot impersonate another client.
          # tokens:
          #   - {id: worker-1, token_file: /etc/gotunnel/worker-1.token, clients: [k8s-worker-01]}
          # tokens_file: /etc/gotunnel/tokens  # or many in one file, each on a line: TOKEN CLIENT

          # state_dir: /var/lib/gotunnel       # default: $STATE_DIRECTORY, else ./state/server
          log_level: info                      # trace debug info notice warning error critical
          log_format: auto                     # auto text json journal (auto: journal under systemd, else text)

          # Services that clients may forward to.
          services:
            apiserver:
              targets: ["127.0.0.1:6443"]
              health: {type: https, path: /readyz, interval: 2s, unhealthy_after: 2, insecure: true}

          # Access policy. Default: every client may use any service, and ports in the range below.
          # Once it is set, a client that matches no entry is refused.
          # clients: {"k8s-*": {services: [apiserver], exposures: [kubelet, ssh], ports: ["20000-20999"]}}

          # Where mapped ports listen. Avoid the NodePort range (30000-32767) and ephemeral ports.
          # allow_bind lists other addresses that an exposure may ask for.
          exposures: {bind: "127.0.0.1", allow_bind: [], ports: ["20000-20999"]}

          admin: {addr: "127.0.0.1:17080"}     # besides the Unix socket: /healthz, /readyz, /metrics, /v1/status
          # tls: {certificate: /etc/gotunnel/server.crt, key: /etc/gotunnel/server.key, client_ca: /etc/gotunnel/ca.crt}
          drain_timeout: 30s                   # time for streams to finish after SIGTERM
          dial_timeout: 3s
          replay_buffer: 16MiB                 # per session, to resume it after a link failure
          low_latency: true                    # pace links to keep queues short
          resume_window: [5s, 30s]             # clients announce their own; until then the second value applies
          limits: {clients: 10000, streams_per_client: 16384, handshakes: 512, memory_budget: 512MiB, bandwidth_per_client: 0}

        """

    private static let client = """
        # gotunnel-client, on a worker. Durations: 500ms, 2s, 1m. Sizes: 64KiB, 16MiB. Commented keys are optional.
        client:
          # name: k8s-worker-01                # default: the host's name
          token_file: /etc/gotunnel/token      # the server's token; or $GOTUNNEL_TOKEN
          # The servers; more are learned from them. For a single one, server_addr also works.
          server_addrs: ["203.0.113.11:17000", "203.0.113.12:17000", "203.0.113.13:17000"]
          links: 2                             # how many servers to stay connected to

          # Local listeners that forward to the servers' services.
          forwards:
            - {listen: "127.0.0.1:6443", service: apiserver}

          # Local targets exposed on ports of the servers. No two workers may share a remote_port.
          exposures:
            # "port:" in the kubelet's own configuration must be the same: it is what kube-apiserver dials.
            - {name: kubelet, target: "127.0.0.1:20101", remote_port: 20101}
            - {name: ssh, target: "127.0.0.1:22", remote_port: 20022}
            # - {name: app, target: "unix:/run/app/http.sock", remote_port: 20080, bind: "0.0.0.0", proxy_protocol: v2}
            # - {name: rtp, target: "127.0.0.1:3000-3009", remote_port: "20500-20509", protocol: udp}
          health_check_interval: 10s           # with this key, an exposure whose target is down is withdrawn

          # server_pins: []                    # SHA-256 of the servers' certificates: no other server is trusted
          # tls: {certificate: /etc/gotunnel/client.crt, key: /etc/gotunnel/client.key, ca: /etc/gotunnel/ca.crt}
          heartbeat_interval: 1s
          heartbeat_timeout: 4s                # a link silent for this long is closed; its streams resume on the next
          resume_window: [5s, 30s]
          # state_dir: /var/lib/gotunnel       # default: $STATE_DIRECTORY, else ./state/client
          log_level: info
          log_format: auto
          admin: {addr: "127.0.0.1:17081"}     # besides the Unix socket
          dial_timeout: 3s
          replay_buffer: 16MiB
          low_latency: true
          limits: {memory_budget: 512MiB}

        """

    private static let cluster = """
        # gotunnel-server as one of three. Only name, advertise and cluster.advertise differ between them.
        server:
          name: controller-1
          addr: "0.0.0.0:17000"                # clients and peers
          token_file: /etc/gotunnel/token      # the same on all servers and clients
          # state_dir: /var/lib/gotunnel       # holds the server's vote: never copied, never restored from a backup
          advertise: ["203.0.113.11:17000"]    # what clients are told to dial; default: what they dialled
          cluster:
            advertise: "10.0.0.11:17000"       # where peers reach this server, spelled as in peers
            # The servers that bootstrap the cluster, the same list on all. They must all be up together once;
            # after that, change voters with gotunnelctl cluster add and remove.
            peers: ["10.0.0.11:17000", "10.0.0.12:17000", "10.0.0.13:17000"]
            secret_file: /etc/gotunnel/cluster-secret      # the same on all servers, never a token: gotunnelctl token new
            engine: embedded
            election_timeout: 1s               # a silent leader is replaced after 1 to 2 timeouts, a killed one at once
            # on_leader: [/usr/local/bin/take-address, eth0]       # run without a shell, with GOTUNNEL_TERM in the environment
            # on_follower: [/usr/local/bin/drop-address, eth0]     # at startup and on losing leadership
          services:
            apiserver:
              targets: ["127.0.0.1:6443"]
              health: {type: https, path: /readyz, insecure: true}
          # The leader picks dynamic ports from this range, which must be the same on all servers.
          exposures: {bind: "127.0.0.1", ports: ["21000-21999"]}
          # Workers choose fixed ports below that range, where they cannot collide with dynamic ones.
          clients: {"*": {ports: ["20000-21999"]}}

        """
}
