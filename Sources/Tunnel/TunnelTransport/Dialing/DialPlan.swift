import Addresses

/// One way of connecting to a server.
package struct DialRoute: Equatable, Sendable {
    package var proxy: ProxyURL?
    /// `TCP_MAXSEG`; nil leaves it to the kernel.
    package var maxSegment: Int?
}

/// Decides which routes one dial tries: a proxy and then perhaps none, each with smaller packets if large ones are lost. Sans-IO.
struct DialPlan {
    /// What earlier dials of one address have shown.
    struct Record: Equatable, Sendable {
        /// The route of the last link.
        var working: DialRoute?
        /// Consecutive dials that connected and then timed out.
        var stalls = 0

        var isDirect: Bool { self.working.map { $0.proxy == nil } ?? false }
    }

    /// Segment sizes whose packets fit the MTU that every IPv6 path has (1280), and every IPv4 path (576).
    private static let segmentSizes = [1_220, 536]

    /// The route to try now.
    private(set) var route: DialRoute
    private(set) var record: Record
    /// Why the proxy was given up for a direct dial.
    private(set) var proxyFailure: HandshakeError?
    private let mayBypassProxy: Bool

    init(host: String, policy: ProxyPolicy, record: Record, isResume: Bool) {
        self.record = record
        self.mayBypassProxy = !policy.isRequired
        self.route = DialRoute(proxy: policy.proxy(for: host))
        // A resume has no time to repeat what failed. A new session starts over, and so notices a repaired proxy or path.
        if isResume, let working = record.working {
            if record.isDirect, self.mayBypassProxy { self.route.proxy = nil }
            self.route.maxSegment = working.maxSegment
        }
        // If only the server's packets are lost, and all of them, the path looks like a server that hangs. Try now and then.
        let isLoopback: Bool = IPAddress(host)?.isLoopback ?? false
        if record.stalls % 3 == 2, self.route.maxSegment == nil, !isLoopback {
            self.route.maxSegment = Self.segmentSizes.first
        }
    }

    mutating func succeeded() { self.record = Record(working: self.route) }

    /// - Parameter isLosingPackets: TCP connected, and then its data did not get through.
    /// - Returns: the error to report, or nil to try again with `route`.
    mutating func failed(_ error: HandshakeError, isLosingPackets: Bool) -> HandshakeError? {
        if isLosingPackets, let smaller = Self.segmentSizes.first(where: { $0 < self.route.maxSegment ?? .max }) {
            self.route.maxSegment = smaller
            return nil
        }
        if self.route.proxy != nil, self.mayBypassProxy, error.mayBeCausedByProxy {
            self.route = DialRoute()
            self.proxyFailure = error
            return nil
        }
        self.record.stalls = error.failure == .timeout ? self.record.stalls + 1 : 0
        guard let proxyFailure = self.proxyFailure, error.isConnectFailure else { return error }
        var both = proxyFailure
        both.detail += "; without the proxy: \(error.detail)"
        // Where the proxy is the way out, a firewall may refuse direct connections to a server that is running.
        both.isConnectionRefused = error.isConnectionRefused && self.record.isDirect
        return both
    }
}

extension HandshakeError {
    /// False if a gotunnel server has answered, unless the proxy has intercepted TLS.
    fileprivate var mayBeCausedByProxy: Bool {
        self.failure == .tls || (self.heard == nil && self.closeFrame == nil && !self.isAlert)
    }
}
