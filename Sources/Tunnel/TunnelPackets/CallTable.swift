import Support
import TunnelWire

/// A worker's TCP connections to one listener, as their packets show them. It knows enough to reset them. Sans-IO.
package struct CallTable: Sendable {
    /// What the listener has last done with a new connection.
    package enum Reception: Sendable {
        case accepted, refused
    }

    private struct Call: Sendable {
        /// The caller's latest, which says where its kernel would accept a reset.
        var lastSent: TCPSegment
        var lastActive: Instant
        /// Since when its SYN, or its data, has had nothing of the same kind in return.
        var unansweredSince: Instant?
        var wasRefused: Bool = false

        var isOpening: Bool { self.lastSent.kind == .opening }
    }

    /// A connection beyond these is reset only when it sends.
    private static let limit: Int = 16_384
    /// Kubernetes' clients send a keepalive every 30 s, so the caller of a quieter connection is gone.
    private static let memory: Duration = .seconds(300)
    /// For one that is being opened or closed.
    private static let shortMemory: Duration = .seconds(5)

    private var calls: [TCPSegment.End: Call] = [:]
    package var reception: Reception?

    package init() {}

    package var isEmpty: Bool { self.calls.isEmpty }
    package var hasOpenCalls: Bool { self.calls.values.contains { $0.lastSent.kind == .ordinary } }

    package mutating func noteSent(_ segment: TCPSegment, now: Instant) {
        guard segment.kind != .reset else {
            self.calls[segment.source] = nil
            return
        }
        let known: Call? = self.calls[segment.source]
        // The acknowledgements that follow a caller's FIN must not make its connection an open one again.
        let isClosed: Bool = known?.lastSent.kind == .closing
        guard !isClosed || segment.kind == .opening, known != nil || self.calls.count < Self.limit else { return }
        var call: Call = (isClosed ? nil : known) ?? Call(lastSent: segment, lastActive: now)
        call.lastSent = segment
        call.lastActive = now
        if segment.kind == .opening || segment.hasData, call.unansweredSince == nil { call.unansweredSince = now }
        self.calls[segment.source] = call
    }

    /// Returns whether the caller is to get the segment.
    /// - Parameter hidesRefusal: once for each connection. The caller then repeats its SYN, which may be sent elsewhere.
    package mutating func noteReceived(_ segment: TCPSegment, hidesRefusal: Bool) -> Bool {
        guard var call = self.calls[segment.destination] else { return true }
        if call.isOpening, segment.kind == .opening || segment.kind == .reset {
            self.reception = segment.kind == .opening ? .accepted : .refused
        }
        let isHidden: Bool = segment.kind == .reset && call.isOpening && hidesRefusal && !call.wasRefused
        call.wasRefused = call.wasRefused || isHidden
        if segment.kind != .ordinary || segment.hasData { call.unansweredSince = nil }
        self.calls[segment.destination] = segment.kind == .reset && !isHidden ? nil : call
        return !isHidden
    }

    /// Whether a SYN from before then is still unanswered.
    package func hasOpening(since limit: Instant) -> Bool {
        self.calls.values.contains { $0.isOpening && ($0.unansweredSince ?? .distantFuture) <= limit }
    }

    /// Forgets the connections that have waited since then, and returns the segments to answer with a reset.
    /// - Parameter dataLimit: nil for every open connection, whether or not it waits.
    package mutating func takeCalls(openingSince openingLimit: Instant, withDataSince dataLimit: Instant?) -> [TCPSegment] {
        let ended: [TCPSegment] = self.calls.values.filter { call in
            guard let limit = call.isOpening ? openingLimit : dataLimit else { return true }
            return call.unansweredSince ?? .distantFuture <= limit
        }
        .map(\.lastSent)
        for segment in ended { self.calls[segment.source] = nil }
        return ended
    }

    package mutating func forgetIdleCalls(now: Instant) {
        for (caller, call) in self.calls
        where now - call.lastActive > (call.lastSent.kind == .ordinary ? Self.memory : Self.shortMemory) {
            self.calls[caller] = nil
        }
    }
}

/// Sees a worker's packets to and from the apiservers, and may keep some back.
package protocol ApiserverTap: AnyObject {
    /// Returns the packets to send on. All have the same addresses.
    func passOutgoing(_ run: ArraySlice<Packet>) -> ArraySlice<Packet>
    /// Returns the packets for the device. All have the same addresses.
    func passIncoming(_ run: ArraySlice<Packet>) -> ArraySlice<Packet>
}
