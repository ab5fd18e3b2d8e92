import Addresses
import AdminClient
import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRuntime
import FoundationEssentials
import Identity
import Provisioning
import ServerFiles
import Settings
import StateFiles
import Support
import TunnelWire

/// The controller that this machine is, by its configuration.
package struct Controller: Sendable {
    private static let diskTimeout: Duration = .seconds(30)

    let existing: Installation
    package let settings: ServerSettings
    private let environment: ConfigEnvironment

    /// Nil if the machine has no server's configuration.
    /// - Parameter environment: as the service has it.
    package init?(_ existing: Installation, in environment: ConfigEnvironment) throws {
        guard existing.configuration != nil else { return nil }
        self.existing = existing
        self.environment = environment
        self.settings = try SettingsLoader.loadServer(path: existing.configurationPath, in: environment).settings
    }

    /// Nil unless the server runs.
    var status: ServerStatus? {
        get async {
            let status: DaemonStatus? = try? await AdminClient(socket: self.settings.admin.socket, timeout: .seconds(5)).status()
            return if case .server(let server)? = status { server } else { nil }
        }
    }

    /// Nil if it has none of a cluster.
    func stored() throws(StateProblem) -> (id: WireID, state: StoredState)? {
        try Self.stored(of: self.settings.name, in: self.settings.stateDirectory, mayBeRenamed: self.settings.cluster == nil)
    }

    static func stored(
        of name: ServerName, in directory: String, mayBeRenamed: Bool
    ) throws(StateProblem) -> (id: WireID, state: StoredState)? {
        let installation: WireID? = ClusterFile.installation(in: directory).flatMap { WireID(bytes: $0) }
        let file = ClusterFile(
            directory: directory, name: name, installation: installation ?? WireID(high: 0, low: 0))
        return try file.load(mayBeRenamed: mayBeRenamed).flatMap { $0.state.cluster == nil ? nil : $0 }
    }

    /// Works whether or not the server runs.
    /// - Returns: with the reasons why a restore may not give this cluster back as it is.
    package func backUp() async throws -> (backup: ClusterBackup, doubts: [String]) {
        let status: ServerStatus? = await self.status
        if status?.removed ?? false {
            throw SetupError(.configuration, "\(self.settings.name) was removed from its cluster; back up another controller")
        }
        // The state comes first: a secret that it lists as retired must not be the latest of the files.
        let backup: ClusterBackup = try self.backup(of: await self.state(reaching: status?.committed))
        let isCurrent: Bool = status?.leader != nil || backup.state.voters.voters.map(\.name) == [self.settings.name]
        let cause: String = status == nil ? "is not running" : "has no leader"
        var doubts: [String] = [status?.split?.message, self.flaw(of: backup)].compactMap(\.self)
        if !isCurrent { doubts.append("\(self.settings.name) \(cause), so another controller may have later changes") }
        return (backup, doubts)
    }

    /// Nil if the backup's files alone give the settings that this machine's give.
    private func flaw(of backup: ClusterBackup) -> String? {
        let remedy: String = "keep the files that it needs in \(self.existing.machine.configurationDirectory)"
        do {
            guard try backup.settings(on: self.existing.machine, in: self.environment) != self.settings else { return nil }
            return "a restore would give another configuration; \(remedy)"
        } catch {
            return "a restore would give an invalid configuration (\(PrintableText.clean("\(error)", limit: 300))); \(remedy)"
        }
    }

    /// A server applies a change before it has written it, if enough others have.
    private func state(reaching committed: [UInt64]?) async throws -> StoredState {
        let deadline: ContinuousClock.Instant = .now + Self.diskTimeout
        let numbers: [UInt64] = (committed ?? []) + [0, 0, 0]
        let wanted = CommitIndex(era: numbers[0], ballot: Ballot(term: numbers[1], sequence: numbers[2]))
        while true {
            let state: StoredState? = try self.stored()?.state
            if let state, state.index >= wanted { return state }
            guard wanted != .zero else {
                throw SetupError(
                    .unavailable,
                    "\(self.settings.stateDirectory) holds no cluster; back up another controller, or restore this one")
            }
            guard .now < deadline else {
                throw SetupError(.temporary, "the server has not written its latest state to disk; see gotunnelctl doctor")
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    func backup(of state: StoredState) throws -> ClusterBackup {
        let directory: String = Self.absolute(self.settings.stateDirectory)
        var backup = ClusterBackup(of: self.settings.name, state: state, on: self.existing.machine, at: .now())
        backup.stateDirectory = directory
        backup.adminSocket = Self.absolute(self.settings.admin.socket)
        let hooks: [String] = self.settings.cluster.map { $0.onLeader + $0.onFollower } ?? []
        let collector = try FileCollector(self.existing, stateDirectory: directory, hooks: hooks)
        backup.files = collector.files.values.sorted { $0.path < $1.path }
        backup.directories = collector.directories.values.sorted { $0.path < $1.path }
        backup.omissions = collector.omissions.map { "\($0.key) (\($0.value))" }.sorted()
        let configured: [Token] = try (self.settings.cluster?.secrets ?? []).map {
            try Token($0.read(in: self.environment).reveal())
        }
        backup.secret = (try RotatedSecrets.load(directory: directory)?.secrets(for: configured) ?? configured).first?.reveal()
        let known: [HostPort] = KnownPeers.addresses(stateDirectory: directory)?.values.flatMap(\.self) ?? []
        let own: [HostPort] = [self.settings.cluster?.advertise].compactMap(\.self) + self.settings.advertise
        let all: [HostPort] = known + own + (self.settings.cluster?.peers ?? [])
        backup.addresses = Set(all.filter { $0.webSocketPath == nil }.map(\.description)).sorted()
        return backup
    }

    private static func absolute(_ path: String) -> String { URL(filePath: path).absoluteURL.standardized.path }
}
