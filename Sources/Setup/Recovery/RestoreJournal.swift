import FoundationEssentials
import Identity
import Provisioning

/// `server.restored` beside the configuration: what the last restore changes. It is written before the first change.
struct RestoreJournal: Codable, Sendable {
    /// What the machine had before.
    enum Start: String, Codable, Sendable {
        case nothing
        case configuration
        case state
    }

    var version: Int = 1
    var start: Start
    var name: String
    /// The voter id of the restored state.
    var voter: String
    var stateDirectory: String
    /// Whether the state is written, so that a later restore is a new one.
    var isComplete: Bool = false
    /// See `ControllerFiles`.
    var created: [String] = []
    /// See `ControllerFiles`.
    var displaced: [String] = []

    private enum CodingKeys: String, CodingKey {
        case version, start, name, voter, created, displaced
        case stateDirectory = "state_dir"
        case isComplete = "complete"
    }

    static let savedSuffix: String = ".before-restore"

    static func savedPath(of path: String) -> String { path + Self.savedSuffix }

    /// Nil if there is none that this version can use. That costs the undo, and must not stand in the way of a restore.
    static func load(on machine: Machine) -> RestoreJournal? {
        guard let file = try? StateFile.read(machine.restoreJournal, as: .open, maximumSize: 1 << 20),
            let journal = try? JSONDecoder().decode(Self.self, from: Data(file.bytes))
        else { return nil }
        return journal.version == 1 ? journal : nil
    }

    /// Takes over what a run has written that was interrupted before it had written the state.
    mutating func resume(_ earlier: RestoreJournal) {
        self.start = earlier.start
        self.displaced = Set(self.displaced).subtracting(earlier.created).union(earlier.displaced).sorted()
        self.created = Set(self.created + earlier.created).subtracting(self.displaced).sorted()
    }

    func completion(on machine: Machine) throws -> [Step] {
        guard !self.isComplete else { return [] }
        var complete: RestoreJournal = self
        complete.isComplete = true
        return [try complete.step(on: machine)]
    }

    func step(on machine: Machine) throws -> Step {
        let text = String(decoding: try JSONEncoder().encode(self), as: UTF8.self)
        return .file(machine.restoreJournal, contents: text + "\n", mode: 0o600, ifDifferent: .replace)
    }
}
