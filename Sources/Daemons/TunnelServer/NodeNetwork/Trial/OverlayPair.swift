import AdminModel
import TunnelWire

/// Two Nodes with daemons, and what their traces have shown of an overlay's packets between them. Sans-IO.
struct OverlayPair: Sendable {
    struct End: Sendable, Equatable {
        let name: String
        let role: NodeNetworkStatus.Role
        let address: NodeAddress
    }

    enum Progress: Equatable {
        case passed, stopped
        /// A packet may be under way.
        case open
    }

    let first: End
    let second: End
    /// Of the two ends.
    private var traces: [TraceReport] = [TraceReport(ends: []), TraceReport(ends: [])]

    init(_ first: End, _ second: End) {
        self.first = first
        self.second = second
    }

    var ends: [End] { [self.first, self.second] }

    /// For each end, what it sends to the other.
    func probes(port: UInt16, tag: UInt32) -> [Probe] {
        [(Probe.Kind.overlay, self.first, self.second), (.overlayReply, self.second, self.first)].map { kind, sender, receiver in
            var probe = Probe(kind, address: "\(receiver.address)", port: port, tag: tag)
            probe.source = "\(sender.address)"
            return probe
        }
    }

    /// - Parameter reports: of the two ends. Each has only what is new.
    mutating func add(_ reports: [TraceReport]) {
        self.traces = zip(self.traces, reports).map { old, new in
            TraceReport(ends: TraceReport.Leg.allCases.compactMap { new[$0] ?? old[$0] }, needsRepeat: new.needsRepeat)
        }
    }

    var progress: Progress {
        if self.hasArrived(.request), self.hasArrived(.reply) { return .passed }
        let isStopped: Bool = self.traces.flatMap(\.ends).contains { $0.obstacle.map { !$0.isNetworkPolicy } ?? false }
        return isStopped && !self.traces.contains(where: \.needsRepeat) ? .stopped : .open
    }

    /// Calico drops the overlay of a machine that is not its Node yet, and accepts it there afterwards.
    private func hasArrived(_ leg: TraceReport.Leg) -> Bool {
        guard let end = self.traces[leg == .request ? 1 : 0][leg] else { return false }
        return end.obstacle?.isNetworkPolicy ?? (end.output == nil)
    }

    /// The reply was sent in any case, but counts only if the request has arrived.
    var failure: OverlayTrial.Failure {
        let ends: [OverlayTrial.Failure.End] = zip(self.ends, self.traces).map { end, trace in
            var result = OverlayTrial.Failure.End(end.name, end.role)
            result.trace.ends = trace.ends.filter { $0.leg == (self.hasArrived(.request) ? .reply : .request) }
            return result
        }
        return OverlayTrial.Failure(first: ends[0], second: ends[1])
    }
}
