import ClusterAPI
import ClusterCore
import DequeModule
import Support
import TunnelWire

/// A running server. A class, because the node is large and is accessed on every event.
final class Process {
    var node: ClusterNode

    init(_ node: ClusterNode) { self.node = node }

    var deadline: Instant? { self.node.deadlineInPlace() }
}

extension ClusterNode {
    /// `mutating`, so that the node is read in place instead of being copied.
    fileprivate mutating func deadlineInPlace() -> Instant? { self.deadline }
}

/// One machine: its clock, its disk and its server process, if that is running.
struct Place {
    let index: Int
    let name: ServerName
    let address: PeerAddress
    var clock: SimulatedClock
    var disk: SimulatedDisk
    /// How many processes have been started.
    var incarnation = 0
    var process: Process?
    var instance = WireID(high: 0, low: 0)
    /// False when the machine itself is down and answers nothing.
    var isMachineUp = true
    var isPaused = false
    /// It has announced its shutdown and stops soon.
    var isLeaving = false
    /// What arrived while it was paused.
    var backlog: Deque<WorldEvent> = []
    /// When the current timer is due; other scheduled timers are obsolete.
    var timerAt: Int64?
    /// How often in a row a timer was due again at once.
    var spins = 0
    /// How long a write takes.
    var writeTime = Place.calmWrites
    static let calmWrites: ClosedRange<Duration> = .milliseconds(1) ... .milliseconds(5)
    /// The next write fails.
    var failsNextWrite = false
    /// The settled ballot of a restored old copy of the disk. Its ports may be outdated, which only a newer ballot reveals, so
    /// nothing is bound until then: no server could keep the listener invariant with such a copy.
    var untrusted: Ballot?
    /// Listeners on mapped ports.
    var bound: [UInt16: MappedPort] = [:]
    /// The highest token that was seen for a port: a lower one is refused.
    var highest: [UInt16: Ballot] = [:]
    /// Listeners that are being closed.
    var closing: [UInt16: Ballot] = [:]

    init(index: Int, clock: SimulatedClock, disk: SimulatedDisk) {
        self.index = index
        self.name = "s\(index)"
        self.address = PeerAddress(host: "10.0.0.\(index + 1)", port: 17_000)
        self.clock = clock
        self.disk = disk
    }

    var isRunning: Bool { self.process != nil }
    var node: ClusterNode? { self.process?.node }
    var voter: Voter { Voter(name: self.name, id: self.disk.id) }

    /// The process is gone, with all that it held in memory.
    mutating func clear() {
        self.process = nil
        self.isPaused = false
        self.isLeaving = false
        self.backlog = []
        self.timerAt = nil
        self.spins = 0
        self.bound = [:]
        self.highest = [:]
        self.closing = [:]
        self.failsNextWrite = false
    }
}
