/// Where the systemd units keep a service's files, so that a tool run from a shell can see them as the service does.
package enum PackageLayout {
    /// What `gotunnelctl init` or `join` has written beside a configuration: `server.setup` for `server.yaml`.
    package static func setupRecord(beside configuration: String) -> String {
        "\(configuration.dropLast(configuration.hasSuffix(".yaml") ? 5 : 0)).setup"
    }

    package static let directory = "/etc/gotunnel"
    private static let secrets = "\(directory)/secrets"

    /// Whether `gotunnelctl join` keeps a worker's token at this path, or systemd a credential that it has made of one.
    static func isWorkerToken(_ path: String) -> Bool {
        path.wholeMatch(of: #/.*/(etc/gotunnel/secrets/|secret_)worker-token(-[^/]+)?/#) != nil
    }

    /// The configuration files of the units among the names in `directory`, as paths.
    package static func configurations(among names: [String]) -> [String] {
        names.sorted().map { "\(directory)/\($0)" }.filter { service(of: $0) != nil }
    }

    /// Adds the variables that systemd would set for the file at the absolute `path`. Existing ones win.
    package static func configEnvironment(of path: String, from configEnvironment: ConfigEnvironment) -> ConfigEnvironment {
        var result = configEnvironment
        if result.files.exists(secrets) { result.credentialStore = secrets }
        guard let service = service(of: path) else { return result }
        let runtime = service.hasPrefix("client-") ? "/run/gotunnel-\(service)" : "/run/gotunnel"
        result.environment.merge(["STATE_DIRECTORY": "/var/lib/gotunnel/\(service)", "RUNTIME_DIRECTORY": runtime]) { set, _ in
            set
        }
        return result
    }

    /// `server`, `client`, or `client-NAME` of `gotunnel-client@NAME`.
    private static func service(of path: String) -> Substring? {
        guard path.hasPrefix("\(directory)/"), path.hasSuffix(".yaml") else { return nil }
        let name = path.dropFirst(directory.count + 1).dropLast(".yaml".count)
        let isInstance: Bool = name.hasPrefix("client-") && !name.contains("/")
        return name == "server" || name == "client" || isInstance ? name : nil
    }
}
