import NIOCore

/// The ports at which a Node's own programs listen, such as sshd, and not its pods.
package struct ProgramPorts: Sendable, Hashable {
    package let tcp: [ClosedRange<UInt16>]
    package let udp: [ClosedRange<UInt16>]

    /// Each range costs every worker a routing rule.
    private static let tcpLimit: Int = 64
    private static let udpLimit: Int = 32

    package init(tcp: [ClosedRange<UInt16>] = [], udp: [ClosedRange<UInt16>] = []) {
        self.tcp = Self.fitting(tcp, into: Self.tcpLimit)
        self.udp = Self.fitting(udp, into: Self.udpLimit)
    }

    /// Closes the narrowest gaps, because a port that is left out is cut off.
    /// - Parameter ranges: sorted.
    private static func fitting(_ ranges: [ClosedRange<UInt16>], into limit: Int) -> [ClosedRange<UInt16>] {
        guard ranges.count > limit else { return ranges }
        func gap(before index: Int) -> Int { Int(ranges[index].lowerBound) - Int(ranges[index - 1].upperBound) }
        let kept = Set<Int>(ranges.indices.dropFirst().sorted { gap(before: $0) > gap(before: $1) }.prefix(limit - 1))
        return ranges.enumerated().reduce(into: []) { merged, next in
            guard let last = merged.last, !kept.contains(next.offset) else { return merged.append(next.element) }
            merged[merged.count - 1] =
                min(last.lowerBound, next.element.lowerBound)...max(last.upperBound, next.element.upperBound)
        }
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(tcp: try buffer.readPorts(), udp: try buffer.readPorts())
    }

    func write(into buffer: inout ByteBuffer) {
        buffer.writePorts(self.tcp)
        buffer.writePorts(self.udp)
    }
}
