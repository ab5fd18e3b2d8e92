import ClusterAPI
import FoundationEssentials
import Provisioning
import StateFiles
import TunnelWire

/// `server.restored` beside the configuration: what the last restore changes, and how far it has got. It is written before the
/// first change.
struct RestoreJournal: Codable, Sendable {
    /// What the machine had before.
    enum Start: String, Codable, Sendable {
        case nothing
        case configuration
        case state

        /// Nil if nothing is to be written.
        init?(_ situation: RestoreDecision.Situation) {
            switch situation {
            case .interrupted: return nil
            case .newMachine: self = .nothing
            case .lostState: self = .configuration
            case .ownState: self = .state
            }
        }
    }

    /// ```
    /// writing → starting → finished
    ///    └──────────┴──────────┴────→ undoing
    /// ```
    enum Phase: String, Codable, Sendable {
        /// `cluster.state` is written last, so it may still be the earlier one.
        case writing
        /// The state is written. Until the cluster works the command can be repeated, which would otherwise find it alive.
        case starting
        case finished
        /// `cluster.state` may be the earlier one again.
        case undoing

        /// Whether `cluster.state` comes from this restore for certain.
        var hasState: Bool { self == .starting || self == .finished }
    }

    private var version: Int = 1
    private(set) var start: Start
    let name: String
    /// The voter id of the restored state.
    let voter: String
    let stateDirectory: String
    /// See `ControllerFiles`.
    private(set) var created: [String]
    /// See `ControllerFiles`.
    private(set) var displaced: [String]
    /// Version 0.6.0 wrote none of these three, and has `RestoreMarker` instead.
    private var storedPhase: Phase? = .writing
    private var backupTime: String?
    private var usesOwnState: Bool?
    /// `Phase.hasState`, as version 0.6.0 reads and writes it.
    private var isComplete: Bool = false

    private enum CodingKeys: String, CodingKey {
        case version, start, name, voter, created, displaced
        case stateDirectory = "state_dir"
        case storedPhase = "phase"
        case backupTime = "backup_time"
        case usesOwnState = "own_state"
        case isComplete = "complete"
    }

    init(start: Start, voter: Voter, stateDirectory: String, files: ControllerFiles) {
        self.start = start
        self.name = voter.name
        self.voter = "\(voter.id)"
        self.stateDirectory = stateDirectory
        self.created = files.created
        self.displaced = files.displaced
    }

    var phase: Phase { self.storedPhase ?? .writing }

    func `in`(_ phase: Phase) -> RestoreJournal {
        var next: RestoreJournal = self
        next.storedPhase = phase
        next.isComplete = phase.hasState
        return next
    }

    mutating func note(backup: ClusterBackup, usesOwnState: Bool) {
        self.backupTime = "\(backup.time)"
        self.usesOwnState = usesOwnState
    }

    /// Nil unless the state with this voter id comes from a restore of the same backup.
    func unfinished(_ backup: ClusterBackup, voter: WireID) -> RestoreFacts.Unfinished? {
        guard [.writing, .starting].contains(self.phase), self.voter == "\(voter)", self.backupTime == "\(backup.time)" else {
            return nil
        }
        return .init(usesOwnState: self.usesOwnState ?? false)
    }

    static let savedSuffix: String = ".before-restore"

    static func savedPath(of path: String) -> String { path + Self.savedSuffix }

    /// Nil if there is none that this version can use. That costs the undo, and must not stand in the way of a restore.
    static func load(on machine: Machine) -> RestoreJournal? {
        guard let file = try? StateFile.read(machine.restoreJournal, as: .open, maximumSize: 1 << 20),
            let journal = try? JSONDecoder().decode(Self.self, from: Data(file.bytes))
        else { return nil }
        guard journal.version == 1 else { return nil }
        guard journal.storedPhase == nil, journal.isComplete else { return journal }
        return journal.in(RestoreMarker(in: journal.stateDirectory).exists ? .starting : .finished)
    }

    /// Takes over what a run has written that was interrupted before it had written the state.
    mutating func resume(_ earlier: RestoreJournal) {
        self.start = earlier.start
        self.displaced = Set(self.displaced).subtracting(earlier.created).union(earlier.displaced).sorted()
        self.created = Set(self.created + earlier.created).subtracting(self.displaced).sorted()
    }

    func step(on machine: Machine) throws -> Step {
        let text = String(decoding: try JSONEncoder().encode(self), as: UTF8.self)
        return .file(machine.restoreJournal, contents: text + "\n", mode: 0o600, ifDifferent: .replace)
    }
}
