import ClusterCore
import DequeModule

/// What travels on a link.
enum Packet: Sendable {
    case message(ClusterMessage)
    /// The sender has closed the link, or its machine did when the process ended.
    case finish(announced: Bool)
}

/// A control link and its data session, from the first dial until both ends have seen it close.
///
/// Each direction has two channels. A channel is a stream: messages stay in order, are held while the path is cut, and are lost
/// only with the link.
final class Link {
    struct Channel: Sendable {
        /// Nothing arrives before what was sent earlier.
        var lastArrival: Int64 = 0
        /// The messages held back by a cut path.
        var held: Deque<Packet> = []
    }

    struct End: Sendable {
        let place: Int
        /// The incarnation of the process that owns this end.
        let incarnation: Int
        var isUp = false
        /// Its data session is up.
        var hasDataSession = false
        var isClosed = false
        /// When the other end was last heard; heartbeats are not simulated individually.
        var heardAt: Int64
    }

    let serial: UInt64
    var dialler: End
    var acceptor: End
    /// From the dialler, then from the acceptor; of each, control, then data.
    private var channels: (Channel, Channel, Channel, Channel) = (Channel(), Channel(), Channel(), Channel())
    /// What travels in this direction is lost: from the dialler, from the acceptor.
    var isReset = (false, false)

    init(serial: UInt64, dialler: End, acceptor: End) {
        self.serial = serial
        self.dialler = dialler
        self.acceptor = acceptor
    }

    func isDialler(_ place: Int) -> Bool { self.dialler.place == place }
    func other(_ place: Int) -> Int { self.isDialler(place) ? self.acceptor.place : self.dialler.place }

    subscript(end place: Int) -> End {
        get { self.isDialler(place) ? self.dialler : self.acceptor }
        set {
            if self.isDialler(place) { self.dialler = newValue } else { self.acceptor = newValue }
        }
    }

    subscript(from place: Int, channel: ClusterChannel) -> Channel {
        get {
            switch (self.isDialler(place), channel) {
            case (true, .control): self.channels.0
            case (true, .data): self.channels.1
            case (false, .control): self.channels.2
            case (false, .data): self.channels.3
            }
        }
        _modify {
            switch (self.isDialler(place), channel) {
            case (true, .control): yield &self.channels.0
            case (true, .data): yield &self.channels.1
            case (false, .control): yield &self.channels.2
            case (false, .data): yield &self.channels.3
            }
        }
    }

    func isReset(from place: Int) -> Bool { self.isDialler(place) ? self.isReset.0 : self.isReset.1 }

    /// Drops everything in flight from this end.
    func reset(from place: Int) {
        if self.isDialler(place) { self.isReset.0 = true } else { self.isReset.1 = true }
    }

    /// Both ends are closed.
    var isOver: Bool { self.dialler.isClosed && self.acceptor.isClosed }
}
