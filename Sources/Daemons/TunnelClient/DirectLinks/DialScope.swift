import Addresses
import NodeNetwork
import Settings
import TunnelWire

/// Which of another worker's addresses this one may dial. A worker must not be able to point others at arbitrary targets. Pure.
struct DialScope: Equatable {
    struct Candidate: Equatable {
        let address: IPAddress
        let port: Int
        /// Whether the address is reached without the uplink, so that `client.interface` and `source_address` do not apply.
        var isLocal: Bool = false
        var isPreferred: Bool = false

        var text: String { HostPort(host: .address(self.address), port: self.port)?.description ?? "" }
    }

    var lans = LANs()
    /// The port in this worker's `client.listen`.
    var port: Int = ClientSettings.defaultPort
    /// What is routed into the device.
    var ranges: [CIDR] = []
    var proxy: ProxyPolicy = .direct
    /// This worker's, then the cluster's.
    var networks: [NetworkPreferences] = []

    /// The only ports that are dialled on the other worker's word.
    private var ports: Set<Int> { [self.port, ClientSettings.defaultPort] }

    func verdict(on address: IPAddress) -> NetworkPreferences.Verdict? {
        self.networks.lazy.compactMap { $0.verdict(on: address) }.first
    }

    /// A link is avoided if either of its ends is.
    func verdict(on link: AddressPair) -> NetworkPreferences.Verdict? {
        self.verdict(on: link.local) == .avoided ? .avoided : self.verdict(on: link.remote)
    }

    /// Returns them in the order in which to try them.
    func candidates(of locator: Locator) -> [Candidate] {
        let usable: [Candidate] = self.offers(of: locator).filter { self.verdict(on: $0.address) != .avoided }
        return usable.filter(\.isPreferred) + usable.filter { !$0.isPreferred }
    }

    /// Where to try a simultaneous open. It is always the address at which a server sees the other worker.
    func publicAddress(of locator: Locator) -> IPAddress? {
        IPAddress(packed: locator.observed).flatMap {
            self.isPublic($0) && self.isAnotherMachine($0) && self.verdict(on: $0) != .avoided ? $0 : nil
        }
    }

    func reasonForNoCandidate(_ locator: Locator) -> String {
        if locator.port == 0 { return "it does not listen" }
        guard self.ports.contains(Int(locator.port)) else { return "its client.listen has another port, \(locator.port)" }
        guard self.offers(of: locator).isEmpty else { return "its addresses are in avoid_networks" }
        return self.proxy == .direct
            ? "it has no public address, and none in the same site or in prefer_networks"
            : "it has no address in the same site, and a proxy rules out any other"
    }

    private func offers(of locator: Locator) -> [Candidate] {
        let port: Int = self.ports.contains(Int(locator.port)) ? Int(locator.port) : 0
        let claimed: [IPAddress] = locator.locals.map { IPAddress(ipv4: $0.address) } + locator.ipv6.map(\.ip)
        // The servers leave the observed address out if the two share a site.
        let isSameSite: Bool = locator.observed.isEmpty
        let routed: [IPAddress] = claimed.filter { (isSameSite && $0.isOfSite) || self.verdict(on: $0) == .preferred }
        var offers: [Candidate] = (claimed.filter(self.isOnLink) + routed).map {
            Candidate(address: $0, port: port, isLocal: true)
        }
        if let observed = IPAddress(packed: locator.observed), self.proxy.proxy(for: "\(observed)") == nil {
            let isStated: Bool = locator.dialledPort != 0
            if isStated || self.isPublic(observed) {
                offers.append(
                    Candidate(
                        address: observed, port: isStated ? Int(locator.dialledPort) : port, isLocal: self.isOnLink(observed)))
            }
        }
        // A server that is dialled by IPv4 cannot confirm them.
        if self.lans.ipv6.contains(where: \.address.isGlobalIPv6) {
            offers += claimed.filter { $0.isGlobalIPv6 && self.isPublic($0) }.map { Candidate(address: $0, port: port) }
        }
        return offers.filter { $0.port != 0 && self.isAnotherMachine($0.address) }.reduce(into: []) { unique, offer in
            guard !unique.contains(where: { $0.text == offer.text }) else { return }
            unique.append(offer)
            unique[unique.count - 1].isPreferred = self.verdict(on: offer.address) == .preferred
        }
    }

    /// And reached without a proxy.
    private func isPublic(_ address: IPAddress) -> Bool { !address.isPrivate && self.proxy.proxy(for: "\(address)") == nil }

    func isOnLink(_ address: IPAddress) -> Bool {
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
    fileprivate var isOfSite: Bool { self.isPrivate || self.isUniqueLocal }
}
