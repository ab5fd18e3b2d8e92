import NIOCore
import Support
import TunnelSession
import TunnelWire

/// How an attempt to open a stream ended.
package enum OpenOutcome: Equatable, Sendable {
    case opened
    case refused(Refusal)
    case reset(ResetCode)
}

/// The progress of an attempt to open a stream.
package enum OpenProgress: Equatable, Sendable {
    /// The other end has received the OPEN and is dialling the target.
    case accepted
    /// Always the last report.
    case ended(OpenOutcome)
}

/// A stream with its local connection. A class, because it is looked up for every frame and a struct would be copied each time.
final class LocalStream {
    /// Nil while the target of the peer's OPEN is being dialled, and until a locally requested stream is open.
    var socket: StreamSocket?
    /// Takes the place of `socket` for UDP.
    var flow: Flow?
    /// Datagrams that arrived before there was a `flow`.
    var backlog: DatagramBacklog?
    /// Receives the progress of the opening until it ends. Only for locally opened streams.
    var report: ((OpenProgress) -> Void)?
    let open: Open
    let isOpenedHere: Bool
    let since: Instant
    var isOpen: Bool
    var silence = SilenceWatch()

    init(
        report: ((OpenProgress) -> Void)? = nil, open: Open, isOpenedHere: Bool, since: Instant, isOpen: Bool = false
    ) {
        self.report = report
        self.open = open
        self.isOpenedHere = isOpenedHere
        self.since = since
        self.isOpen = isOpen
    }

    var destination: Destination { self.open.destination }
    var source: String { self.open.source }
    var isFlow: Bool { self.open.transport == .udp }
    /// Whether it leads to another session of this process; nil while it has no local end.
    var isRelay: Bool? { self.socket?.isRelay ?? self.flow?.isRelay }

    /// Resets the local end, if there is one.
    func abort() {
        self.socket?.abort()
        self.flow?.abandon()
    }
}

/// A stream's state, for status output.
package struct StreamSnapshot: Sendable {
    package var id: StreamID
    package var destination: Destination
    package var transport: TransportProtocol
    package var source: String
    package var isPod: Bool
    package var isOpenedHere: Bool
    package var isOpen: Bool
    package var age: Duration
    /// Bytes read from the local program.
    package var bytesFromLocal: UInt64
    /// Bytes written to the local program.
    package var bytesToLocal: UInt64
}

/// A session's state, for status output.
package struct SessionSnapshot: Sendable {
    package var isAttached: Bool
    package var isSuspect: Bool
    /// The other end accepts no new streams.
    package var isPeerDraining: Bool
    package var roundTrip: Duration?
    /// Flows are not included.
    package var streams: Int
    package var replayBytes: Int
    package var heldBytes: Int
    package var resumes: Int
    package var replayedBytes: UInt64
    /// Bytes of stream data and control frames over all links, excluding replays.
    package var bytesReceived: UInt64
    package var bytesSent: UInt64
}
