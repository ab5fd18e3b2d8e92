/// A fault of a `Network`. Hosts are given by their index.
package enum LinkFault: Sendable, Equatable {
    /// Silently drops every packet between two hosts.
    case cut(Int, Int)
    /// Drops IP packets from the first host to the second. ARP still works, as it would across a router.
    case cutOneWay(Int, Int)
    /// Drops every packet from and to the host.
    case isolate(Int)
    /// Drops each packet to the host with this probability.
    case loss(Int, Double)
    /// Limits what the host sends, in bytes per second. Excess packets queue for up to 400 ms and are then dropped.
    case rate(Int, Int)
    /// Delays what the host sends.
    case delay(Int, Duration)

    private var hosts: [Int] {
        switch self {
        case .cut(let one, let other), .cutOneWay(let one, let other): [one, other]
        case .isolate(let host), .loss(let host, _), .rate(let host, _), .delay(let host, _): [host]
        }
    }

    /// Why the fault is invalid in a network of `count` hosts; nil if it is valid.
    func problem(hosts count: Int) -> String? {
        if let host = self.hosts.first(where: { !(0..<count).contains($0) }) {
            return "there is no host \(host): they are numbered from 0 to \(count - 1)"
        }
        switch self {
        case .cut(let one, let other) where one == other, .cutOneWay(let one, let other) where one == other:
            return "a host cannot be cut from itself"
        case .loss(_, let share) where !(0...1).contains(share): return "packet loss must be from 0 to 1, not \(share)"
        case .rate(_, let bytes) where !(1_000...1_000_000_000).contains(bytes):
            return "a rate must be from 1000 to 1000000000 bytes per second, not \(bytes)"
        case .delay(_, let delay) where !(Duration.zero ... .seconds(10)).contains(delay):
            return "a delay must be from 0 to 10 s, not \(delay)"
        default: return nil
        }
    }
}

/// The handle with which an active fault is ended.
package struct LinkFaultID: Sendable, Hashable, Comparable {
    let number: Int

    package static func < (one: LinkFaultID, other: LinkFaultID) -> Bool { one.number < other.number }
}

/// The combined effect of a set of faults: nftables rules, rates and delays.
enum LinkRules {
    /// The bridge port of a host's veth pair.
    static func port(_ host: Int) -> String { "v\(host + 1)" }
    /// The bridge port of a host's `DelayedLink`.
    static func delayPort(_ host: Int) -> String { "d\(host + 1)" }

    static let table = """
        add table bridge cuts
        add chain bridge cuts forward { type filter hook forward priority 0; policy accept; }
        """

    /// One transaction that replaces all rules.
    static func text(_ faults: [LinkFault]) -> String {
        (["flush chain bridge cuts forward"] + faults.flatMap { self.rules($0) }.map { "add rule bridge cuts forward \($0)" })
            .joined(separator: "\n") + "\n"
    }

    /// The rules are stateless, so they hit established connections too.
    static func rules(_ fault: LinkFault) -> [String] {
        switch fault {
        case .cut(let one, let other): [self.path(one, other), self.path(other, one)].map { "\($0) drop" }
        case .cutOneWay(let one, let other): ["\(self.path(one, other)) ether type ip drop"]
        case .isolate(let host): ["iifname \(self.ports(host)) drop", "oifname \(self.ports(host)) drop"]
        case .loss(let host, let share):
            // nftables rejects a threshold equal to the modulus.
            [share > 0.99999 ? "oifname \(self.ports(host)) drop" : "oifname \(self.ports(host)) \(self.chance(share)) drop"]
        case .rate, .delay: []
        }
    }

    /// A chain of its own, which faults leave alone. ARP still passes.
    static func confinement(of hosts: [Int], toPort port: Int) -> String {
        let rules: [String] = hosts.flatMap { host in
            [
                "iifname \(self.ports(host)) tcp dport \(port) accept", "oifname \(self.ports(host)) tcp sport \(port) accept",
                "iifname \(self.ports(host)) ether type != arp drop", "oifname \(self.ports(host)) ether type != arp drop",
            ]
        }
        let chain: String = "add chain bridge cuts confined { type filter hook forward priority 1; policy accept; }"
        return ([chain] + rules.map { "add rule bridge cuts confined \($0)" }).joined(separator: "\n") + "\n"
    }

    /// The lowest rate limit of a host.
    static func rate(of host: Int, _ faults: [LinkFault]) -> Int? {
        faults.compactMap { if case .rate(host, let bytes) = $0 { bytes } else { nil } }.min()
    }

    /// The sum of a host's delays.
    static func delay(of host: Int, _ faults: [LinkFault]) -> Duration {
        faults.map { if case .delay(host, let delay) = $0 { delay } else { .zero } }.reduce(.zero, +)
    }

    private static func ports(_ host: Int) -> String { "{ \"\(self.port(host))\", \"\(self.delayPort(host))\" }" }
    private static func path(_ from: Int, _ to: Int) -> String { "iifname \(self.ports(from)) oifname \(self.ports(to))" }
    private static func chance(_ share: Double) -> String { "numgen random mod 100000 < \(Int((share * 100_000).rounded()))" }
}
