import Glibc
import Provisioning

/// Asks systemd whether it starts a daemon at boot.
enum UnitProbe {
    static func name(ofUnitReading config: String) -> String? {
        guard let match = config.wholeMatch(of: /\/etc\/gotunnel\/(?:(server|client)|client-([^\/]+))\.yaml/) else { return nil }
        return match.2.map { "gotunnel-client@\($0)" } ?? match.1.map { "gotunnel-\($0)" }
    }

    /// Nil if the unit starts at boot, or if nothing is known against that.
    static func obstacle(ofUnitReading config: String, timeout: Duration) async -> DaemonFacts.UnitObstacle? {
        // A machine may have the units' files and run no systemd.
        guard let unit = Self.name(ofUnitReading: config), access("/run/systemd/system", F_OK) == 0,
            let answer = try? await Subprocess.run(["systemctl", "is-enabled", "\(unit).service"], timeout: timeout)
        else { return nil }
        switch answer.output.prefix(while: { !$0.isNewline }) {
        case "disabled", "enabled-runtime": return .disabled
        case "masked": return .masked(untilBoot: false)
        case "masked-runtime": return .masked(untilBoot: true)
        default: return nil
        }
    }
}
