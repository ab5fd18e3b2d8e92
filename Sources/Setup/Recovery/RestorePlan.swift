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
import Support
import TunnelServer
import TunnelWire

/// The first half of `gotunnelctl restore`: puts the files and the state in place while the server is stopped. Planning only
/// reads. `cluster.state` is written last, so an interrupted run leaves a machine that is still without a cluster.
package struct RestorePlan: Sendable {
    /// It has the name and the files of the controller that this machine becomes.
    package private(set) var backup: ClusterBackup
    /// Nothing of the file is needed, because this controller's own state is at least as recent.
    package private(set) var usesOwnState: Bool = false
    /// Whose backup it is, and what this machine becomes. Nil if an earlier run has written the state.
    package private(set) var introduction: String?
    /// Whether a controller's state is overwritten, to which even a script has to agree.
    package private(set) var needsConsent: Bool = false
    package private(set) var warnings: [String] = []
    package private(set) var steps: [Step] = []
    let marker: RestoreMarker
    /// The server's state directory.
    private let directory: String

    /// - Parameter controller: nil if the machine has no server's configuration.
    package init(
        _ original: ClusterBackup, on target: RestoreTarget, over existing: Installation, controller: Controller?
    ) async throws {
        let file: ClusterBackup = original.moved(to: existing.machine)
        self.directory = controller?.settings.stateDirectory ?? file.stateDirectory
        self.backup = file.renamed(to: controller?.settings.name ?? file.controller)
        self.marker = RestoreMarker(file, in: self.directory)
        var decision = RestoreDecision(backup: file, local: await Self.local(controller), secretPath: existing.secretPath)
        if let controller { try target.check(against: controller, canUndo: decision.local?.canUndo ?? false) }
        if let id = decision.local?.stored?.id, let usedOwnState = self.marker.usedOwnState(voter: id) {
            self.usesOwnState = usedOwnState
            self.steps = [Self.ownerCheck(of: self.directory)]
            self.steps += try RestoreJournal.load(on: existing.machine)?.completion(on: existing.machine) ?? []
            return
        }
        let secrets: [String?] = [file.secret, file.text(at: existing.secretPath)?.filter { !$0.isWhitespace }]
        decision.hasOtherSecret = existing.secret != nil && !secrets.contains(existing.secret)
        try decision.checkMachine()
        if let controller, decision.local?.stored != nil {
            self.backup = try controller.backup(of: decision.state)
            self.backup.time = file.time
            self.backup.addresses = Set(self.backup.addresses + file.addresses).sorted()
        }
        self.usesOwnState = decision.usesOwnState
        let survivors: [Survivor] = try await self.backup.survivors(waitingForLeader: true)
        try decision.checkCluster(survivors)
        let settings: ServerSettings? = try controller?.settings ?? self.adaptBackup(to: target)
        self.steps = await Self.stopSteps(controller, on: existing.machine)
        try self.plan(decision, survivors: survivors, becoming: settings, on: target, over: existing)
    }

    private mutating func plan(
        _ decision: RestoreDecision, survivors: [Survivor], becoming settings: ServerSettings?, on target: RestoreTarget,
        over existing: Installation
    ) throws {
        let start: RestoreJournal.Start = decision.local.map { $0.stored == nil ? .configuration : .state } ?? .nothing
        // Another controller's files are of no use to a machine that has its own.
        let takesFiles: Bool =
            start == .nothing || start == .configuration && self.backup.controller == decision.backup.controller
        let files: ControllerFiles = takesFiles ? try ControllerFiles(self.backup, over: existing) : ControllerFiles()
        let consequences: [String] = try decision.consequences(as: self.backup.controller, with: survivors) + files.consequences
        self.needsConsent = !consequences.isEmpty
        self.introduction = (self.describe(decision.backup, becoming: settings) + consequences).joined(separator: "\n")
        self.warnings += files.warnings

        var rng = SystemRandomNumberGenerator()
        var restoration = Restoration(voter: Voter(name: self.backup.controller, id: .random(using: &rng)), time: .now())
        restoration.isFromBackup = !self.usesOwnState
        restoration.isAtOwnAddress = target.hasAny(of: settings?.ownAddresses ?? [])
        restoration.others = RestoreDecision.formerControllers(
            at: self.otherControllers(of: decision.backup, target), survivors: survivors)
        self.steps += try self.writingSteps(files, restoration, from: start, on: existing.machine)
    }

    static func stopSteps(_ controller: Controller?, on machine: Machine) async -> [Step] {
        if machine.usesSystemd { return [.disable([machine.unit(of: .server)])] }
        guard let controller, await controller.status != nil else { return [] }
        return [.stop(.server, socket: controller.settings.admin.socket, stateDirectory: controller.settings.stateDirectory)]
    }

    /// For a machine without a configuration. Returns the settings that it will have, unless they need more than the backup.
    private mutating func adaptBackup(to target: RestoreTarget) throws -> ServerSettings? {
        self.backup = try target.adapt(self.backup)
        self.warnings += (self.backup.omissions ?? []).isEmpty ? [] : ["not in the backup: \(self.backup.omissionList)"]
        // The machine may have what the backup lacks. If not, the server says so.
        guard let settings = try? self.backup.settings(on: target.machine, in: target.environment) else { return nil }
        if self.backup.exists(target.machine.record(of: .server)) { try target.checkListener(of: settings) }
        // A configuration without `name` takes the host's.
        self.backup = self.backup.renamed(to: settings.name)
        return settings
    }

    private func otherControllers(of file: ClusterBackup, _ target: RestoreTarget) -> [ServerName: [PeerAddress]] {
        var others: [ServerName: [PeerAddress]] = self.backup.peers.mapValues { $0.peer + $0.former.reversed() }
        guard !self.usesOwnState else { return others }
        others.merge(file.peers.mapValues { $0.peer + $0.former.reversed() }) { _, later in later }
        // Without its address, that controller is noticed only if it dials this one.
        if let address = (try? file.settings(on: target.machine, in: target.environment))?.cluster?.advertise {
            others[file.controller] = [address.peerAddress]
        }
        return others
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

    private func writingSteps(
        _ files: ControllerFiles, _ restoration: Restoration, from start: RestoreJournal.Start, on machine: Machine
    ) throws -> [Step] {
        var journal = RestoreJournal(
            start: start, name: restoration.voter.name, voter: "\(restoration.voter.id)", stateDirectory: self.directory,
            created: files.created, displaced: files.displaced)
        if start != .state, let earlier = RestoreJournal.load(on: machine), !earlier.isComplete { journal.resume(earlier) }
        var steps: [Step] = [try journal.step(on: machine)] + files.steps
        steps.append(.directory(self.directory, mode: 0o700))
        steps.append(
            .task("write the cluster's state to \(self.directory)") { try self.install(restoration, withFiles: start != .state) })
        return steps + (try journal.completion(on: machine))
    }

    /// An earlier run may have ended just after it wrote the state, which the service then cannot read.
    private static func ownerCheck(of directory: String) -> Step {
        .task("check the owner of the files in \(directory)") {
            try ControllerFiles.giveContents(toOwnerOf: directory)
            return .verified
        }
    }

    private static func local(_ controller: Controller?) async -> RestoreDecision.Local? {
        guard let controller else { return nil }
        var local = RestoreDecision.Local(name: controller.settings.name)
        // What is damaged counts as lost, which is what a restore is for.
        local.stored = try? controller.stored()
        local.installation = (try? InstallationID.load(directory: controller.settings.stateDirectory)).flatMap {
            WireID(bytes: $0.bytes)
        }
        local.isLed = await controller.status.map { $0.leader != nil || $0.role == .single } ?? false
        local.canUndo = (try? UndoPlan(controller.existing, controller: controller)) != nil
        local.hasKubernetes = controller.existing.record?.kubernetes ?? false
        return local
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
        try self.marker.write(voter: voter.id, usesOwnState: self.usesOwnState)
        try ClusterFile(directory: directory, name: voter.name, installation: WireID(bytes: installation.bytes) ?? voter.id)
            .write(self.backup.state.restored(by: restoration), id: voter.id)
        try ControllerFiles.giveContents(toOwnerOf: directory)
        return .done
    }
}

extension ServerSettings {
    /// Where workers and controllers dial it.
    fileprivate var ownAddresses: [HostPort] { self.advertise + [self.cluster?.advertise].compactMap(\.self) }
}
