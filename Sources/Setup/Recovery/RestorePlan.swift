import AdminClient
import ClusterAPI
import ClusterCore
import ClusterRuntime
import Identity
import Provisioning
import Settings
import Support
import TunnelWire

/// The first half of `gotunnelctl restore`: puts the files and the state in place while the server is stopped. Planning only
/// reads. `cluster.state` is written last, so an interrupted run leaves a machine that is still without a cluster.
package struct RestorePlan: Sendable {
    /// With this machine's own identity and files, if it has kept its state.
    package let backup: ClusterBackup
    /// Nothing of the file is needed, because this controller's own state is at least as recent.
    package private(set) var usesOwnState: Bool = false
    package private(set) var steps: [Step] = []
    let marker: RestoreMarker

    /// - Parameter controller: nil if the machine has no server's configuration.
    package init(_ file: ClusterBackup, over existing: Installation, controller: Controller?) async throws {
        let (machine, file) = (existing.machine, file.moved(to: existing.machine))
        let directory: String = controller?.settings.stateDirectory ?? file.stateDirectory
        self.marker = RestoreMarker(file, in: directory)
        var decision = RestoreDecision(backup: file, local: await Self.local(controller))
        decision.hasOtherSecret =
            existing.secret.map { $0 != file.text(at: existing.secretPath)?.filter { !$0.isWhitespace } } ?? false
        if let id = decision.local?.stored?.id, let usedOwnState = self.marker.usedOwnState(voter: id) {
            var resumed: ClusterBackup = file
            resumed.controller = controller?.settings.name ?? file.controller
            (self.backup, self.usesOwnState) = (resumed, usedOwnState)
            // The earlier run may have ended just after it wrote the state, which the service then cannot read.
            self.steps = [
                .task("check the owner of the files in \(directory)") {
                    try ControllerFiles.giveContents(toOwnerOf: directory)
                    return .verified
                }
            ]
            return
        }
        try decision.checkMachine()
        var backup: ClusterBackup = try (decision.local?.stored == nil ? nil : controller?.backup(of: decision.state)) ?? file
        (backup.time, backup.addresses) = (file.time, Set(backup.addresses + file.addresses).sorted())
        (self.backup, self.usesOwnState) = (backup, decision.usesOwnState)
        let consequences: [String] = try decision.consequences(with: await backup.survivors(waitingForLeader: true))
        if !consequences.isEmpty {
            self.steps = [.confirm(question: "Restore anyway?", details: consequences.joined(separator: "\n"))]
        }
        if machine.usesSystemd {
            self.steps.append(.disable([machine.unit(of: .server)]))
        } else if let controller, await controller.status != nil {
            self.steps.append(.stop(.server, socket: controller.settings.admin.socket, stateDirectory: directory))
        }
        let prefix: String = backup.stateDirectory + "/"
        var state: [ClusterBackup.File] = []
        if decision.local?.stored == nil {
            // The configuration comes last: with it, a repeated run expects the files that it names.
            let files: [ClusterBackup.File] = backup.files.filter { !$0.path.hasPrefix(prefix) }
            let isLast: (ClusterBackup.File) -> Bool = { $0.path == existing.configurationPath }
            self.steps.append(.directory(machine.secretsDirectory, mode: 0o700))
            self.steps += (files.filter { !isLast($0) } + files.filter(isLast)).flatMap(ControllerFiles.steps)
            state = backup.files.filter { $0.path.hasPrefix(prefix) }
            for index in state.indices { state[index].path = "\(directory)/\(state[index].path.dropFirst(prefix.count))" }
        }
        self.steps += [
            .directory(directory, mode: 0o700),
            .task("write the cluster's state to \(directory)") { [marker, backup, state, usesOwnState] in
                try Self.install(backup, with: state, in: directory) { try marker.write(voter: $0, usesOwnState: usesOwnState) }
            },
        ]
    }

    private static func local(_ controller: Controller?) async -> RestoreDecision.Local? {
        guard let controller else { return nil }
        let installation: InstallationID? = try? InstallationID.load(directory: controller.settings.stateDirectory)
        return RestoreDecision.Local(
            name: controller.settings.name, stored: try? controller.stored(),
            installation: installation.flatMap { WireID(bytes: $0.bytes) },
            isLed: await controller.status.map { $0.leader != nil || $0.role == .single } ?? false)
    }

    private static func install(
        _ backup: ClusterBackup, with files: [ClusterBackup.File], in directory: String, mark: (_ voter: WireID) throws -> Void
    ) throws -> Outcome {
        guard let lock = try StateLock.acquire(directory: directory) else {
            throw SetupError(.temporary, "a server still uses \(directory); stop it, then repeat this command")
        }
        defer { withExtendedLifetime(lock) {} }
        for file in files {
            try StateFile.makeDirectory(ControllerFiles.parent(of: file.path))
            try StateFile.write(Array(file.contents), to: file.path, mode: file.mode & 0o777)
        }
        let path: String = "\(directory)/cluster.state"
        if let old = try StateFile.read(path, as: .open, maximumSize: ClusterBackup.sizeLimit) {
            try StateFile.write(old.bytes, to: "\(path).saved", mode: 0o600)
        }
        var rng = SystemRandomNumberGenerator()
        let installation: InstallationID = try .loadOrCreate(directory: directory, using: &rng)
        let voter = Voter(name: backup.controller, id: .random(using: &rng))
        try mark(voter.id)
        try ClusterFile(directory: directory, name: voter.name, installation: WireID(bytes: installation.bytes) ?? voter.id)
            .write(backup.state.restored(as: voter, now: .now()), id: voter.id)
        try ControllerFiles.giveContents(toOwnerOf: directory)
        return .done
    }
}
