import ClusterAPI
import ClusterCore
import Provisioning
import ServerFiles
import Settings
import StateFiles
import Support
import TunnelWire

/// Plans `gotunnelctl restore --undo`, which leaves the machine as it was before the restore, and asks neither Kubernetes nor
/// another controller. Planning only reads.
package struct UndoPlan: Sendable {
    private let journal: RestoreJournal
    private let existing: Installation
    private let controller: Controller?
    /// The state that the restore has written; nil if it did not get that far, or an undo has removed it.
    private let restored: StoredState?

    /// - Parameter controller: nil if the configuration is missing or invalid.
    package init(_ existing: Installation, controller: Controller?) throws {
        guard let journal = RestoreJournal.load(on: existing.machine) else {
            throw SetupError(
                .configuration, "there is no restore to undo on this machine; gotunnelctl leave retires a controller")
        }
        let stored: (id: WireID, state: StoredState)? = try Self.stored(after: journal)
        let isRestored: Bool = stored?.id.description == journal.voter
        let isAlone: Bool = stored?.state.voters.voters.count == 1
        // Until the restore has finished, a state from etcd still lists the lost controllers.
        let listsLost: Bool = stored?.state.state.era.engine == .etcd && journal.phase != .finished
        guard isRestored ? isAlone || listsLost : stored == nil || journal.start == .state else {
            throw SetupError(
                .configuration,
                "\(journal.name) has formed a cluster with other controllers since the restore; use gotunnelctl leave")
        }
        self.journal = journal
        self.existing = existing
        self.controller = controller
        self.restored = isRestored ? stored?.state : nil
        guard controller != nil || !self.hasLed else {
            throw SetupError(
                .configuration,
                "\(journal.name) cannot be backed up before the undo; see gotunnelctl config check, then repeat this command")
        }
    }

    /// Whether a restore onto a new machine has ended before it wrote the state, or its undo before it was done.
    package static func isDue(on machine: Machine) -> Bool {
        RestoreJournal.load(on: machine).map { $0.start == .nothing && !$0.phase.hasState } ?? false
    }

    private static func stored(after journal: RestoreJournal) throws -> (id: WireID, state: StoredState)? {
        let found = Result { try Controller.stored(of: journal.name, in: journal.stateDirectory, mayBeRenamed: true) }
        if journal.phase.hasState { return try found.get() }
        // After an interruption, the file may be the earlier one, which can be damaged or another controller's.
        guard case .success(let stored?) = found, stored.id.description == journal.voter else { return nil }
        return stored
    }

    /// What a restore over a controller's own state keeps as `FILE.saved`. Without its peers, it might never hear from them again.
    static func savedFiles(in directory: String) -> [String] { [KnownPeers.path(in: directory), "\(directory)/cluster.state"] }

    package var name: String { self.journal.name }

    /// Whether the machine was a controller before, and so is one afterwards.
    package var leavesController: Bool { self.journal.start != .nothing }

    /// Whether the restored controller has led, and so may have taken changes.
    package var hasLed: Bool {
        guard let restored else { return false }
        return !(restored.state.records?.timeline?.isUntouched(at: restored.ballot) ?? false)
    }

    /// What to run on another controller, so that this one has a vote in its cluster; nil if it still has that.
    package var wayBack: String? {
        switch self.journal.start {
        // The command names no controller, because a restored copy had the name of the controller that stays.
        case .nothing: "gotunnelctl invite --controller --replace"
        case .configuration: "gotunnelctl cluster add \(self.name)"
        case .state: nil
        }
    }

    /// - Parameter cleanup: removes what a server leaves in the kernel and the firewall.
    package func steps(cleanup: [Step]) async throws -> [Step] {
        let machine: Machine = self.existing.machine
        let copy: String = machine.path("/var/lib/gotunnel/undone-\(self.journal.voter.prefix(8)).backup")
        var steps: [Step] = []
        if self.hasLed {
            let details: String =
                "\(self.name) stops serving the restored cluster. The changes that it has taken, revocations too, are kept only in \(copy)."
            steps.append(.confirm(question: "Undo the restore?", details: details))
        } else if self.restored == nil, self.journal.phase.hasState, !self.leavesController {
            steps.append(
                .confirm(
                    question: "Undo the restore?", details: "The configuration of \(self.name) is deleted, with any later edits.")
            )
        }
        steps += await RestorePlan.stopSteps(self.controller, on: machine)
        if self.hasLed, let controller {
            steps.append(.directory(ControllerFiles.parent(of: copy), mode: 0o755))
            steps.append(
                .task("write \(copy)") {
                    try StateFile.write(await controller.backUp().backup.bytes, to: copy, mode: 0o600)
                    return .done
                })
        }
        steps += self.leavesController ? self.stateSteps : try cleanup + self.fileSteps()
        if self.leavesController { steps += [.enable([machine.unit(of: .server)]), .start(machine.unit(of: .server))] }
        // The journal is removed last, so that an interrupted run can be repeated.
        return steps + [.remove(machine.restoreJournal)]
    }

    private var stateSteps: [Step] {
        guard self.restored != nil else { return [] }
        let path: String = "\(self.journal.stateDirectory)/cluster.state"
        let marker: Step = .remove(RestoreMarker(in: self.journal.stateDirectory).path)
        guard self.journal.start == .state else { return [marker, .remove(path)] }
        // The old voter id has cast no vote since, so the old state is as good as that of a server that was switched off.
        let returns: [Step] = Self.savedFiles(in: self.journal.stateDirectory).map { path in
            .task("put \(path).saved back") { try ControllerFiles.move("\(path).saved", to: path) }
        }
        return [marker] + returns
    }

    private func fileSteps() throws -> [Step] {
        let directory: String = self.journal.stateDirectory
        var state: [String] = [directory]
        if self.journal.displaced.contains(where: { $0.hasPrefix(directory + "/") }) {
            let names: [String] = try FileCollector.names(in: directory).filter { !$0.contains(RestoreJournal.savedSuffix) }
            state = names.map { "\(directory)/\($0)" }.filter { !self.journal.displaced.contains($0) }
        }
        // The configuration goes before the others: while it is there, a repeated run expects the files that it names.
        let others: [String] = self.journal.created.filter { $0 != self.existing.configurationPath }
        let returns: [Step] = self.journal.displaced.map { path in
            .task("put the earlier \(path) back") { try ControllerFiles.move(RestoreJournal.savedPath(of: path), to: path) }
        }
        let removals: [Step] = (state + [self.existing.configurationPath] + others).map(Step.remove)
        return [try self.journal.in(.undoing).step(on: self.existing.machine)] + removals + returns
    }
}
