import Addresses
import NodeNetwork
import Settings
import TunnelWire

/// Which of another worker's addresses this one may dial. A worker must not be able to point others at arbitrary targets. Pure.
struct DialScope: Equatable {
    struct Candidate: Equatable {
        let address: HostPort
        let isOnLink: Bool
    }

    var lans = LANs()
    /// Of this worker's `client.listen`.
    var port: Int = ClientSettings.defaultPort
    /// What is routed into the device.
    var ranges: [CIDR] = []
    var proxy: ProxyPolicy = .direct

    /// The only ports that are dialled on the other worker's word.
    var ports: Set<Int> { [self.port, ClientSettings.defaultPort] }

    /// In the order in which to try them.
    func candidates(of locator: Locator) -> [Candidate] {
        let claimedPort: Int = self.ports.contains(Int(locator.port)) ? Int(locator.port) : 0
        let claimed: [IPAddress] = locator.locals.map { IPAddress(ipv4: $0.address) } + locator.ipv6.map(\.ip)
        var offers: [(address: IPAddress, port: Int)] = claimed.filter(self.isOnLink).map { ($0, claimedPort) }
        if let observed = IPAddress(packed: locator.observed), self.proxy.proxy(for: "\(observed)") == nil {
            if locator.dialledPort != 0 {
                offers.append((observed, Int(locator.dialledPort)))
            } else if !observed.isPrivate {
                offers.append((observed, claimedPort))
            }
        }
        // A server that is dialled by IPv4 cannot confirm them.
        if self.lans.ipv6.contains(where: \.address.isGlobalIPv6) {
            offers += claimed.filter { $0.isGlobalIPv6 && self.proxy.proxy(for: "\($0)") == nil }.map { ($0, claimedPort) }
        }
        return offers.filter { self.isAnotherMachine($0.address) }.compactMap {
            HostPort(host: .address($0.address), port: $0.port)
        }
        .withoutDuplicates().map { Candidate(address: $0, isOnLink: $0.address.map(self.isOnLink) == true) }
    }

    /// For a locator without candidates.
    func reasonForNoCandidate(_ locator: Locator) -> String {
        if locator.port == 0 { return "it does not listen" }
        guard self.ports.contains(Int(locator.port)) else { return "its client.listen has another port, \(locator.port)" }
        return self.proxy == .direct
            ? "it has no public address, and none in this worker's subnets"
            : "it has no address in this worker's subnets, and this worker uses a proxy"
    }

    private func isOnLink(_ address: IPAddress) -> Bool {
        guard let number = address.ipv4 else { return self.lans.ipv6.contains { $0.subnet.contains(address) } }
        return self.lans.ipv4.contains { $0.isOnLink(number) }
    }

    private func isAnotherMachine(_ address: IPAddress) -> Bool {
        address.isRoutable && !self.ranges.contains { $0.contains(address) }
            && !IPv6Address.workers.contains(address) && !self.lans.ipv4.contains { $0.address == address.ipv4 }
            && !self.lans.ipv6.contains { $0.address == address }
    }
}

extension IPAddress {
    /// In 2000::/3. That excludes the prefixes behind which NAT64 reaches IPv4 networks by default.
    fileprivate var isGlobalIPv6: Bool { self.isIPv6 && self.bytes[0] & 0xe0 == 0x20 }
}
