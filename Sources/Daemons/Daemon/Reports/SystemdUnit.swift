import FoundationEssentials
import Glibc
import Settings
import Support

/// A packaged unit, and whether systemd starts it at boot.
package struct SystemdUnit: Sendable {
    package enum Obstacle: Sendable {
        case disabled
        case masked(untilBoot: Bool)
    }

    /// Such as `gotunnel-client@office`.
    package let name: String

    /// Nil for a file that no packaged unit reads.
    package init?(reading config: String) {
        guard let match = config.wholeMatch(of: /\/etc\/gotunnel\/(?:(server|client)|client-([^\/]+))\.yaml/) else { return nil }
        self.name = match.2.map { "gotunnel-client@\($0)" } ?? "gotunnel-\(match.1 ?? "")"
    }

    /// An operator's own unit may read the same file.
    var runsThisProcess: Bool {
        // Without cgroups there is no systemd either.
        let groups: [UInt8] = (try? SystemFiles().read("/proc/self/cgroup", limit: 1 << 16))?.bytes ?? []
        return String(decoding: groups, as: UTF8.self).contains("/\(self.name).service\n")
    }

    /// The usual case, which can be seen without starting systemctl: the link of `systemctl enable`, and no mask.
    var isPlainlyEnabled: Bool {
        func exists(_ path: String) -> Bool { access("\(path)/\(self.name).service", F_OK) == 0 }
        var file = stat()
        let isMasked: Bool = ["/etc", "/run"].contains {
            stat("\($0)/systemd/system/\(self.name).service", &file) == 0 && file.st_mode & S_IFMT == S_IFCHR
        }
        return exists("/etc/systemd/system/multi-user.target.wants") && !isMasked
    }

    /// Nil if the unit starts at boot, or if nothing is known against that.
    package func obstacle(timeout: Duration) async -> Obstacle? {
        switch await self.ask(["is-enabled"], timeout: timeout)?.prefix(while: { !$0.isNewline }) {
        case "disabled", "enabled-runtime": return .disabled
        case "masked": return .masked(untilBoot: false)
        case "masked-runtime": return .masked(untilBoot: true)
        default: return nil
        }
    }

    /// Whether the unit's next start would have neither root nor `CAP_NET_ADMIN`, as after the loss of its drop-in.
    package func lacksNetAdmin(timeout: Duration) async -> Bool {
        let unit: [String: String] = await self.properties(["LoadState", "User", "AmbientCapabilities"], timeout: timeout)
        let isRoot: Bool = ["", "root", "0"].contains(unit["User"])
        return unit["LoadState"] == "loaded" && !isRoot && !unit["AmbientCapabilities", default: ""].contains("cap_net_admin")
    }

    /// Empty without systemd.
    package func properties(_ names: [String], timeout: Duration) async -> [String: String] {
        let text: String = await self.ask(["show", "--property=\(names.joined(separator: ","))"], timeout: timeout) ?? ""
        return Dictionary(text.matches(of: /(?m)^(\w+)=(.*)$/).map { (String($0.1), String($0.2)) }) { $1 }
    }

    /// Returns what systemctl prints; nil without systemd.
    private func ask(_ arguments: [String], timeout: Duration) async -> String? {
        // A child must not act as the service.
        let environment: [String: String] = ProcessInfo.processInfo.environment.filter { name, _ in name == "PATH" }
        // A machine may have the units' files and run no systemd.
        guard access("/run/systemd/system", F_OK) == 0,
            let answer = try? await Spawn.run(
                ["systemctl"] + arguments + ["\(self.name).service"], environment: environment, searchesPath: true,
                output: .captured(limit: 1 << 16), timeout: timeout)
        else { return nil }
        return String(decoding: answer.output, as: UTF8.self)
    }

    package func describe(_ obstacle: Obstacle) -> String {
        switch obstacle {
        case .disabled: "\(self.name) is not enabled, so it will not start at boot"
        case .masked: "\(self.name) is masked, so it will not start again"
        }
    }

    package func command(toEnableDespite obstacle: Obstacle, starting: Bool = false) -> String {
        let enable = "systemctl enable \(starting ? "--now " : "")\(self.name)"
        guard case .masked(let untilBoot) = obstacle else { return enable }
        return "systemctl unmask \(untilBoot ? "--runtime " : "")\(self.name) && \(enable)"
    }
}
