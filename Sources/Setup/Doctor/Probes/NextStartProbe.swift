import Daemon
import Glibc
import Settings

/// What systemd would give a running daemon at its next start, where that may differ from what it has now.
struct NextStartFacts: Sendable {
    enum Secrets: Sendable {
        /// This user has read the files themselves, or there are none.
        case checked
        /// A daemon has only the copy that systemd made at its start. The directory is root's.
        case copied(isOutdated: Bool)
    }

    var secrets: Secrets = .checked
    var lacksNetAdmin: Bool = false
}

enum NextStartProbe {
    static func facts(
        _ daemon: DaemonFacts, needs: FirewallNeeds, environment: ConfigEnvironment, timeout: Duration
    ) async -> NextStartFacts {
        var facts = NextStartFacts()
        guard daemon.status != nil, let unit = SystemdUnit(reading: daemon.config) else { return facts }
        if needs.mark != nil || needs.nodeNetwork != nil { facts.lacksNetAdmin = await unit.lacksNetAdmin(timeout: timeout) }
        guard let copy = environment.environment["CREDENTIALS_DIRECTORY"].flatMap(Self.modification),
            let original = Self.modification(of: "\(PackageLayout.directory)/secrets")
        else { return facts }
        // Adding or deleting a file changes the directory's time. With several daemons, the file may be another one's.
        let names: [String] = (try? environment.files.names(in: PackageLayout.directory)) ?? []
        facts.secrets = .copied(isOutdated: original > copy && PackageLayout.configurations(among: names).count == 1)
        return facts
    }

    private static func modification(of path: String) -> Int? {
        var file = stat()
        return stat(path, &file) == 0 ? file.st_mtim.tv_sec : nil
    }
}
