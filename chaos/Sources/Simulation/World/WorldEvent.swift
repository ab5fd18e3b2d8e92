import ClusterAPI
import ClusterCore

/// What can happen in a simulated world.
enum WorldEvent: Sendable {
    /// A node's deadline, unless it has been rescheduled.
    case timer(place: Int, at: Int64)
    /// A message reaches the receiving machine.
    case arrival(link: LinkReference, from: Int, ClusterChannel, Packet)
    /// The process reads a message that arrived while it was paused.
    case read(link: LinkReference, from: Int, Packet)
    /// A path is open again: the held messages arrive.
    case flush(link: LinkReference, from: Int)
    /// The handshake is over at this end.
    case linkUp(link: LinkReference, at: Int)
    /// The data session that this end has dialled is up, shortly after the link.
    case dataUp(link: LinkReference, at: Int)
    /// An end notices that the link is down.
    case linkEnd(link: LinkReference, at: Int, LinkEnding)
    case dial(from: Int, to: Int, at: Int64)
    case refused(from: Int, incarnation: Int, by: Int)
    /// Every end of every link checks for silence.
    case watch
    /// The disk has finished its current write.
    case written(place: Int, incarnation: Int)
    case resume(place: Int)
    case start(place: Int, DiskChoice)
    case stop(place: Int, incarnation: Int)
    case repair(cut: Int)
    case calmDisk(place: Int)
    /// Passes an event to the process.
    case tell(place: Int, incarnation: Int, ClusterEvent)
    /// The port's listener is closed, and the process is told.
    case closed(place: Int, incarnation: Int, port: UInt16, token: Ballot)
    /// The next fault, client action or operator action.
    case fault
    case clients
    /// Clients send requests to this server and to another at the same time.
    case rush(at: Int)
    case operators
}

/// Refers to a link, unless its slot has been reused.
struct LinkReference: Sendable, Equatable {
    var slot: Int
    var serial: UInt64
}

/// What a server finds when it starts.
enum DiskChoice: Int, Sendable, CaseIterable {
    case own, empty, stale
}
