import Addresses
import Settings
import TunnelWire

/// Which of another worker's addresses this one may dial. A worker must not be able to point others at arbitrary targets. Pure.
struct DialScope: Equatable {
    struct Candidate: Equatable {
        let address: HostPort
        let isOnLink: Bool
    }

    var locals: [Locator.Local] = []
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
        var offers: [(address: IPAddress, port: Int)] = locator.locals.map { (IPAddress(ipv4: $0.address), claimedPort) }
            .filter { self.isOnLink($0.address) }
        if let observed = IPAddress(packed: locator.observed), self.proxy.proxy(for: "\(observed)") == nil {
            if locator.dialledPort != 0 {
                offers.append((observed, Int(locator.dialledPort)))
            } else if !observed.isPrivate {
                offers.append((observed, claimedPort))
            }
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
        address.ipv4.map { number in self.locals.contains { $0.isOnLink(number) } } == true
    }

    private func isAnotherMachine(_ address: IPAddress) -> Bool {
        address.isRoutable && !self.ranges.contains { $0.contains(address) }
            && !self.locals.contains { $0.address == address.ipv4 }
    }
}
