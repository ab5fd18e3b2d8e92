import Settings

/// The configuration files that `init` and `join` write.
enum ConfigurationText {
    /// How each of them begins.
    static let signature = "# Written by gotunnelctl"

    static func server(_ record: SetupRecord, _ addresses: ControllerAddresses, on machine: Machine) -> String {
        let peers = record.addresses.filter { $0 != addresses.peer.description } + [addresses.peer.description]
        let policy = record.policy.flatMap { try? SharedSettings(parsing: $0, name: "policy") } ?? .initial
        let egress = """

              egress:
                socket: \(quoted(machine.path("/run/gotunnel-egress/egress.sock")))
            """
        var networks = (record.podNetwork.map(podNetwork) ?? "") + (record.nodeNetwork.map(nodeNetwork) ?? "")
        if record.podNetwork == nil, let pools = record.nodeNetwork?.pools { networks += "\n    cluster_cidrs: \(list(pools))" }
        let kubernetes = """

              # Route the apiserver's connections to kubelets, webhooks and aggregated APIs.
              kubernetes:
                kubeconfig: \(credential("kubeconfig"))\(networks)\(record.mode.hasEgress ? egress : "")

            """
        let apiserver = record.apiserver.map { "services:\n    apiserver: {targets: \(list([$0.address])), health: {type: tcp}}" }
        return """
            \(header(.server, machine))
            server:
              name: \(quoted(record.name))
              # The listener for workers and controllers, and where workers reach it.
              addr: \(quoted(addresses.listen.description))
              advertise: \(list(addresses.advertise.map(\.description)))
              # Enrolled workers need no entry here: see gotunnelctl invite.
              tokens: []
            \(directories(.server, machine))

              cluster:
                # Where the other controllers reach this one.
                advertise: \(quoted(addresses.peer.description))
                # The controllers to dial first. Those that join later are found automatically.
                peers: \(list(peers))
                secret_file: \(credential(machine.secretName(of: .server)))\(record.etcd.map(etcd) ?? "")
            \(record.kubernetes ? kubernetes : "")
              # A service is an address on this side that workers can forward connections to.
              \(apiserver ?? "# services:")
              #   web: {targets: ["127.0.0.1:80"]}

              # Where the workers' exposures may listen. 0.0.0.0 opens them to the network, after a restart.
            \(policy.policyLines(exposureKeys: ["bind: 127.0.0.1"]).map { "  \($0)" }.joined(separator: "\n"))

            """
    }

    private static func podNetwork(_ network: SetupRecord.PodNetwork) -> String {
        var lines = ["# Carry the traffic between pods in different networks.", "pod_network: true"]
        if !network.clusterCIDRs.isEmpty { lines.append("cluster_cidrs: \(list(network.clusterCIDRs))") }
        return lines.map { "\n    \($0)" }.joined()
    }

    private static func nodeNetwork(_ network: SetupRecord.NodeNetwork) -> String {
        var lines = ["# Give each worker an address that every Node reaches.", "node_network: true"]
        if let cidr = network.cidr { lines.append("node_cidr: \(quoted(cidr))") }
        if !network.allowedPorts.isEmpty { lines.append("allow_ports: \(list(network.allowedPorts))") }
        return lines.map { "\n    \($0)" }.joined()
    }

    private static func etcd(_ profile: EtcdProfile) -> String {
        let files = EtcdProfile.File.allCases.filter { profile.files[$0] != nil }
        let keys =
            ["endpoints: \(list(profile.endpoints))", "prefix: \(quoted(profile.prefix))"]
            + (profile.user.map { ["user: \(quoted($0))"] } ?? []) + files.map { "\($0.rawValue): \(credential($0.secretName))" }
        let lines =
            ["# To change the engine, run gotunnelctl cluster migrate.", "engine: etcd", "etcd:"] + keys.map { "  \($0)" }
        return lines.map { "\n    \($0)" }.joined()
    }

    static func client(_ record: SetupRecord, hasProxyPassword: Bool = false, on machine: Machine) -> String {
        let password = hasProxyPassword ? "\n  proxy_password_file: \(credential(machine.proxyPasswordName))" : ""
        let proxy = record.proxy.map { "\n  proxy: \(quoted($0))\(password)" } ?? ""
        let ca = record.hasWebSocketCA == true ? "\n  websocket_ca_file: \(credential(machine.websocketCAName))" : ""
        let networks: [String?] = [
            record.podNetwork.map { _ in "pod_network: true" }, record.nodeNetwork.map { _ in "node_network: true" },
            record.nodeIP.map { _ in "intercept_apiserver: false" },
        ]
        let purpose: String =
            record.nodeIP == nil
            ? "a Node: carry its apiserver traffic, and let the apiserver reach its kubelet and pods"
            : "a Node beside the controllers: carry only its traffic with the workers"
        let servers: [String] =
            record.listen.map { ["# The controllers dial this worker.", "passive: true", "listen: \(quoted($0))"] }
            ?? [
                "# The controllers to dial first. Those that join later are found automatically.",
                "server_addrs: \(list(record.addresses))",
            ]
            + (record.directListen.map { [Self.comment(onListen: $0), "listen: \(quoted($0))"] }
                ?? [])
        let kubernetes = """

              # This machine is \(purpose).
              kubernetes: {\(networks.compactMap(\.self).joined(separator: ", "))}

            """
        return """
            \(header(.client, machine))
            client:
              # The token is valid for this name only.
              name: \(quoted(record.name))
              token_file: \(credential(machine.secretName(of: .client)))
              \(servers.joined(separator: "\n  "))\(proxy)\(ca)
            \(directories(.client, machine))
            \(record.kubernetes ? kubernetes : "")
              # A forward listens on this machine and connects to a service of the controllers.
              # forwards:
              #   - {listen: "127.0.0.1:8080", service: web}

              # An exposure lets the controllers reach an address on this side. gotunnelctl expose adds one, too.
              # With remote_port, they also listen on a port for it; 0 lets them pick a free one.
              # exposures:
              #   - {name: app, target: "127.0.0.1:3000", remote_port: 0}

            """
    }

    static let lowPortDropIn = """
        # Written by gotunnelctl. It lets the daemon listen on a port below 1024.
        [Service]
        AmbientCapabilities=CAP_NET_BIND_SERVICE
        CapabilityBoundingSet=CAP_NET_BIND_SERVICE
        PrivateUsers=no

        """

    private static func header(_ role: Role, _ machine: Machine) -> String {
        """
        \(signature). Add your own keys here, or in \(machine.baseName(of: role)).d/*.yaml beside this file.
        # All keys: /usr/share/doc/gotunnel/docs/reference/configuration.md
        # Apply changes with: gotunnelctl reload --socket \(machine.adminSocket(of: role))
        # $CREDENTIALS_DIRECTORY/secret_NAME is the file secrets/NAME in this directory.
        """
    }

    /// Spelled out, so that the daemon finds the same state with and without its unit.
    private static func directories(_ role: Role, _ machine: Machine) -> String {
        """
          state_dir: \(quoted(machine.stateDirectory(of: role)))
          admin: {socket: \(quoted(machine.adminSocket(of: role)))}
        """
    }

    private static func credential(_ name: String) -> String { "$CREDENTIALS_DIRECTORY/secret_\(name)" }

    private static func list(_ items: [String]) -> String { "[\(items.map(quoted).joined(separator: ", "))]" }

    private static func quoted(_ text: String) -> String {
        "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"").replacing("${", with: "$${"))\""
    }

    private static func comment(onListen address: String) -> String {
        address.hasSuffix(":\(ClientSettings.defaultPort)")
            ? "# For direct links, by IPv4 and IPv6." : "# For direct links. Another daemon has the default port."
    }
}
