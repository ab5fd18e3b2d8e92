import AdminClient
import AdminModel
import AdminOutput
import Daemon
import Provisioning
import Settings
import Support

/// Gathers the file of `gotunnelctl doctor --bundle`. Nothing goes in but what is listed here, in `ShareableKeys` and in
/// `BundleLog`.
package struct BugReport: Sendable {
    /// Commands that are read-only and print no secrets. Other `ip` commands, such as `xfrm`, would print keys.
    private static let commands: [[String]] = [
        ["uname", "-srvm"], ["ip", "address"], ["ip", "-4", "rule"], ["ip", "-6", "rule"],
        ["ip", "-4", "route", "show", "table", "all"], ["ip", "-6", "route", "show", "table", "all"], ["nft", "list", "ruleset"],
        ["iptables-nft-save", "-c"], ["ip6tables-nft-save", "-c"], ["iptables-legacy-save", "-c"],
        ["ip6tables-legacy-save", "-c"],
    ]
    private static let logEntries: Int = 500

    private let configurations: [ConfigurationCheck]
    private let timeout: Duration

    package init(on configurations: [ConfigurationCheck], timeout: Duration) {
        self.configurations = configurations
        self.timeout = timeout
    }

    package func text(with report: DoctorReport) async -> String {
        var bundle = BundleText(for: self.configurations)
        bundle.add("versions", Self.versions)
        bundle.add("findings", report.text.split(separator: "\n").map(String.init))
        for configuration in self.configurations {
            Self.addFiles(of: configuration, to: &bundle)
            let sockets: [String?] = [configuration.settings?.server?.admin.socket, configuration.settings?.client?.admin.socket]
            for socket in sockets.compactMap(\.self) { await self.addDaemon(at: socket, to: &bundle) }
            if let unit = SystemdUnit(reading: configuration.path)?.name {
                bundle.add("journal of \(unit), newest first", await self.journal(of: unit))
            }
        }
        for command in Self.commands { bundle.add(command.joined(separator: " "), await self.output(of: command)) }
        return bundle.text
    }

    private static var versions: [String] {
        let system: [Substring] = MachineProbe.text(of: "/etc/os-release")?.split(separator: "\n") ?? []
        return ["gotunnelctl \(Version.exact(Version.current, build: Version.build)), at \(Timestamp.now())"]
            + system.filter { $0.hasPrefix("PRETTY_NAME=") }.map(String.init)
    }

    private static func addFiles(of configuration: ConfigurationCheck, to bundle: inout BundleText) {
        // The findings say what cannot be read.
        let dropIns: [String] = (try? DropIns.paths(of: configuration.path, in: configuration.environment.files)) ?? []
        for path in [configuration.path] + dropIns {
            let text: String? = try? SettingsLoader.text(of: path, in: configuration.environment)
            let outline: ConfigOutline? = text.flatMap { ConfigOutline($0) }
            let isValid: Bool = configuration.settings != nil
            bundle.add(path, (isValid ? outline?.lines : outline?.linesWithoutValues) ?? ["it cannot be read as YAML"])
        }
    }

    /// The findings say why a daemon does not answer.
    private func addDaemon(at socket: String, to bundle: inout BundleText) async {
        let admin = AdminClient(socket: socket, timeout: self.timeout)
        guard let status = try? await admin.status() else { return }
        bundle.add("status at \(socket)", StatusText.render(status).split(separator: "\n").map(String.init))
        if case .server = status, let settings = try? await admin.settings() {
            bundle.add("cluster settings, revision \(settings.revision)", ConfigOutline(settings.text)?.lines ?? [])
        }
        let routes: [RouteRow] = (try? await admin.routes()) ?? []
        bundle.add(
            "routes at \(socket)",
            routes.map { route in
                [route.destination, route.kind.rawValue, route.via?.description, route.state.rawValue, route.note]
                    .compactMap(\.self).joined(separator: " | ")
            })
        let events: [EventRow] = (try? await AdminClient.decode(admin.raw("/v1/events"))) ?? []
        bundle.add("events at \(socket), newest first", events.map(BundleLog.line))
    }

    /// The journal also has the daemon's earlier runs, such as one that has crashed.
    private func journal(of unit: String) async -> [String] {
        let command: [String] = [
            "journalctl", "--unit", unit, "--priority", "info", "--lines", "\(Self.logEntries)", "--reverse", "--output", "json",
        ]
        return await self.output(of: command).compactMap(BundleLog.line(ofJournalEntry:))
    }

    private func output(of command: [String]) async -> [String] {
        do {
            // A ruleset of kube-proxy can take long to list.
            let output: String = try await Subprocess.output(of: command, timeout: self.timeout * 6)
            return output.utf8.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
        } catch {
            return ["\(error)"]
        }
    }
}
