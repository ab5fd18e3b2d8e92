import Addresses
import AdminClient
import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRuntime
import Daemon
import Identity
import Provisioning
import Settings
import StateFiles
import Support
import TunnelWire

/// The first half of `gotunnelctl restore`: puts the files and the state in place while the server is stopped. Planning only
/// reads. `cluster.state` is written last, so an interrupted run leaves a machine that is still without a cluster.
package struct RestorePlan: Sendable {
    /// The backup with the name and the files of the controller that this machine becomes.
    package let backup: ClusterBackup
    /// Nothing of the file is needed, because this controller's own state is at least as recent.
    package let usesOwnState: Bool
    /// Whose backup it is, and what this machine becomes. Nil if an earlier run has written the state.
    package private(set) var introduction: String?
    /// Whether a controller's state is overwritten, to which even a script has to agree.
    package private(set) var needsConsent: Bool = false
    package private(set) var warnings: [String] = []
    package private(set) var steps: [Step] = []
    /// Nil if the restore that this one finishes has left none.
    private(set) var journal: RestoreJournal?
    /// The server's state directory.
    let directory: String

    /// - Parameter controller: nil if the machine has no server's configuration.
    package init(
        _ original: ClusterBackup, on target: RestoreTarget, over existing: Installation, controller: Controller?
    ) async throws {
        let file: ClusterBackup = original.moved(to: existing.machine)
        var facts: RestoreFacts = await RestoreFacts(of: file, over: existing, controller: controller)
        let canUndo: Bool = facts.local?.canUndo ?? UndoPlan.isDue(on: existing.machine)
        if let controller { try target.check(against: controller, canUndo: canUndo) }
        let source: Result<RestoreSource, any Error> = Result {
            try controller.map { try RestoreSource(facts, keeping: $0) } ?? RestoreSource(file, becoming: target)
        }
        facts.name = source.map(\.backup.controller)
        if facts.unfinished == nil {
            facts.survivors = try await ((try? source.get().backup) ?? file).survivors(waitingForLeader: true)
        }
        let decision = try RestoreDecision(facts)

        self.backup = try source.get().backup
        self.usesOwnState = decision.usesOwnState
        self.directory = controller?.settings.stateDirectory ?? file.stateDirectory
        guard let start = RestoreJournal.Start(decision.situation) else {
            self.journal = RestoreJournal.load(on: existing.machine)
            self.steps = [Self.ownerCheck(of: self.directory)] + (try self.advancing(to: .starting, on: existing.machine))
            return
        }
        self.steps = await Self.stopSteps(controller, on: existing.machine)
        try self.planWriting(source.get(), from: file, decision, start: start, on: target, over: existing)
    }

    /// What the machine is set up as afterwards; nil if its configuration was written by hand.
    package func record(over existing: Installation) throws -> SetupRecord? {
        try existing.record ?? self.backup.installation(on: existing.machine).record
    }

    private mutating func planWriting(
        _ source: RestoreSource, from file: ClusterBackup, _ decision: RestoreDecision, start: RestoreJournal.Start,
        on target: RestoreTarget, over existing: Installation
    ) throws {
        // Another controller's files are of no use to a machine that has its own.
        let takesFiles: Bool = start == .nothing || (start == .configuration && self.backup.controller == file.controller)
        let files: ControllerFiles = takesFiles ? try ControllerFiles(self.backup, over: existing) : ControllerFiles()
        let consequences: [String] = decision.questions + files.consequences
        self.needsConsent = !consequences.isEmpty
        self.introduction = (self.describe(file, becoming: source.settings) + consequences).joined(separator: "\n")
        if start == .nothing, !self.backup.omissionList.isEmpty {
            self.warnings = ["not in the backup: \(self.backup.omissionList)"]
        }
        self.warnings += files.warnings

        var rng = SystemRandomNumberGenerator()
        let voter = Voter(name: self.backup.controller, id: .random(using: &rng))
        var restoration: Restoration = decision.restoration(
            as: voter, at: .now(), knowing: source.controllers(besides: file, isFileLater: !self.usesOwnState, on: target))
        restoration.isAtOwnAddress = target.hasAny(of: source.settings?.ownAddresses ?? [])

        var journal = RestoreJournal(start: start, voter: voter, stateDirectory: self.directory, files: files)
        journal.note(backup: file, usesOwnState: self.usesOwnState)
        if start != .state, let earlier = RestoreJournal.load(on: existing.machine), !earlier.phase.hasState {
            journal.resume(earlier)
        }
        self.journal = journal
        let writing: Step = .task("write the cluster's state to \(self.directory)") { [self, restoration] in
            try self.install(restoration, withFiles: start != .state)
        }
        self.steps += [try journal.step(on: existing.machine)] + files.steps + [.directory(self.directory, mode: 0o700), writing]
        self.steps += try self.advancing(to: .starting, on: existing.machine)
    }

    func advancing(to phase: RestoreJournal.Phase, on machine: Machine) throws -> [Step] {
        guard let journal, journal.phase != phase else { return [] }
        return [try journal.in(phase).step(on: machine)]
    }

    static func stopSteps(_ controller: Controller?, on machine: Machine) async -> [Step] {
        if machine.usesSystemd { return [.disable([machine.unit(of: .server)])] }
        guard let controller, await controller.status != nil else { return [] }
        return [.stop(.server, socket: controller.settings.admin.socket, stateDirectory: controller.settings.stateDirectory)]
    }

    private func describe(_ file: ClusterBackup, becoming settings: ServerSettings?) -> [String] {
        let age: Double = Timestamp.now().seconds(since: file.time)
        let place: String = settings?.ownAddresses.first.map { " at \($0)" } ?? ""
        var lines: [String] = [
            "This is the backup of the controller \(file.controller) from \(file.time), \(HumanText.duration(max(0, age))) ago.",
            "This machine becomes the controller \(self.backup.controller)\(place). Restore on no other: the rest join it.",
        ]
        if !self.usesOwnState { lines.append("Later changes are lost: a worker that was revoked since is valid again.") }
        if age < -60 { lines.append("This machine's clock is behind the backup's. Set it first, or fencing tokens may fall.") }
        return lines
    }

    /// An earlier run may have ended just after it wrote the state, which the service then cannot read.
    private static func ownerCheck(of directory: String) -> Step {
        .task("check the owner of the files in \(directory)") {
            try ControllerFiles.giveContents(toOwnerOf: directory)
            return .verified
        }
    }

    private func install(_ planned: Restoration, withFiles: Bool) throws -> Outcome {
        guard let lock = try StateLock.acquire(directory: directory) else {
            throw SetupError(.temporary, "a server still uses \(directory); stop it, then repeat this command")
        }
        defer { withExtendedLifetime(lock) {} }
        for file in self.backup.files where withFiles && file.path.hasPrefix(self.backup.stateDirectory + "/") {
            let path: String = directory + file.path.dropFirst(self.backup.stateDirectory.count)
            try StateFile.makeDirectory(ControllerFiles.parent(of: path))
            try StateFile.write(Array(file.contents), to: path, mode: file.mode & 0o777)
        }
        for path in withFiles ? ["\(directory)/cluster.state"] : UndoPlan.savedFiles(in: directory) {
            guard let old = try StateFile.read(path, as: .open, maximumSize: ClusterBackup.sizeLimit) else { continue }
            try StateFile.write(old.bytes, to: "\(path).saved", mode: 0o600)
        }
        var rng = SystemRandomNumberGenerator()
        let installation: InstallationID = try .loadOrCreate(directory: directory, using: &rng)
        var restoration: Restoration = planned
        // The question may have been open for long.
        restoration.time = max(.now(), self.backup.time)
        let voter: Voter = restoration.voter
        try ClusterFile(directory: directory, name: voter.name, installation: WireID(bytes: installation.bytes) ?? voter.id)
            .write(self.backup.state.written(by: restoration), id: voter.id)
        try ControllerFiles.giveContents(toOwnerOf: directory)
        return .done
    }
}

extension ServerSettings {
    /// Where workers and controllers dial it.
    fileprivate var ownAddresses: [HostPort] { self.advertise + [self.cluster?.advertise].compactMap(\.self) }
}
