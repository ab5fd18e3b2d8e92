import Support

/// An entry of `exposures.shared` in the cluster settings: fixed mapped ports that these clients serve together.
package struct PortShare: Sendable, Equatable {
    package let ports: [PortRange]
    package let clients: [NamePattern]

    package init(ports: [PortRange], clients: [NamePattern]) {
        self.ports = ports
        self.clients = clients
    }

    fileprivate func covers(_ port: UInt16) -> Bool { self.ports.contains { $0.numbers.contains(port) } }
}

extension [PortShare] {
    package func cover(_ port: UInt16) -> Bool { self.contains { $0.covers(port) } }

    package func list(_ client: String, for port: UInt16) -> Bool {
        self.contains { share in share.covers(port) && share.clients.contains { $0.matches(client) } }
    }

    /// What is left of these ranges for dynamic ports, which any client may get.
    package func unshared(_ ranges: [ClosedRange<UInt16>]) -> [ClosedRange<UInt16>] {
        self.flatMap(\.ports).map(\.numbers).reduce(ranges) { ranges, shared in
            ranges.flatMap { range -> [ClosedRange<UInt16>] in
                guard range.overlaps(shared) else { return [range] }
                var rest: [ClosedRange<UInt16>] = []
                if range.lowerBound < shared.lowerBound { rest.append(range.lowerBound...(shared.lowerBound - 1)) }
                if shared.upperBound < range.upperBound { rest.append((shared.upperBound + 1)...range.upperBound) }
                return rest
            }
        }
    }

    /// A shared port is only for its clients. Otherwise one that is taken off the list would keep it, by the oldest claim.
    package func exclude(_ client: String, from port: UInt16) -> Bool { self.cover(port) && !self.list(client, for: port) }
}
