import Addresses

/// One nftables table of the family `inet`.
package struct Ruleset: Sendable, Equatable {
    typealias Rule = [Statement]

    struct Chain: Equatable {
        enum Hook: Int {
            case prerouting, input, forward, output, postrouting
        }

        enum Kind: String {
            case filter, route, nat
        }

        var name: String
        /// Nil for a chain that is only jumped to.
        var base: Base?
        var rules: [Rule]

        struct Base: Equatable {
            var kind: Kind
            var hook: Hook
            var priority: Int32
        }

        init(_ name: String, _ rules: [Rule]) { (self.name, self.rules) = (name, rules) }

        init(_ name: String, _ kind: Kind, _ hook: Hook, priority: Int32, _ rules: [Rule]) {
            self.init(name, rules)
            self.base = Base(kind: kind, hook: hook, priority: priority)
        }
    }

    struct NamedSet: Equatable {
        enum Elements: Equatable {
            /// They may overlap.
            case ranges([CIDR])
            /// Addresses with ports.
            case endpoints([HostPort])
            /// Ports with a counter each, which rules add and the kernel expires.
            case countedPorts
        }

        var name: String
        var family: AddressFamily
        var elements: Elements

        /// Ignores the other family's.
        init(_ name: String, _ family: AddressFamily, ranges: [CIDR]) {
            (self.name, self.family) = ("\(name)_\(family.keyword)", family)
            self.elements = .ranges(ranges.filter { AddressFamily($0.network) == family })
        }

        /// Ignores names, and the other family's addresses.
        init(_ name: String, _ family: AddressFamily, endpoints: [HostPort]) {
            (self.name, self.family) = ("\(name)_\(family.keyword)", family)
            self.elements = .endpoints(endpoints.filter { $0.address.map(AddressFamily.init) == family })
        }

        init(countingPorts name: String) {
            self.name = name
            self.family = .ipv4
            self.elements = .countedPorts
        }

        /// Nil if the kernel fills it.
        var count: Int? {
            switch self.elements {
            case .ranges(let ranges): ranges.count
            case .endpoints(let endpoints): endpoints.count
            case .countedPorts: nil
            }
        }

        var endpoints: [HostPort] { if case .endpoints(let endpoints) = self.elements { endpoints } else { [] } }

        var destinations: [CIDR] {
            switch self.elements {
            case .ranges(let ranges): ranges
            case .endpoints(let endpoints): endpoints.compactMap { $0.address.map { CIDR($0) } }
            case .countedPorts: []
            }
        }
    }

    package let table: String
    var sets: [NamedSet] = []
    var chains: [Chain] = []
}

/// A match or an action in a rule. The rule ends at the first match that fails.
enum Statement: Equatable {
    enum Transport: UInt8 {
        case icmp = 1
        case ipip = 4
        case tcp = 6
        case udp = 17
    }

    case transport(Transport)
    /// The destination is in the set; for a set of endpoints, with its port.
    case destination(in: Ruleset.NamedSet)
    case source(in: Ruleset.NamedSet)
    case destinationPort(ClosedRange<Int>)
    case inputInterface(String)
    case outputInterface(String)
    /// It belongs to a connection that has had a reply, or is an ICMP error about one.
    case established
    /// Its connection has had no reply yet.
    case unanswered
    /// Packets in the other direction of its connection are sent to an IPv4 address in the set.
    case answeredAt(Ruleset.NamedSet, isReply: Bool)
    case untracked
    /// It travels from the initiator of a connection whose destination was rewritten.
    case destinationNAT
    /// A TCP packet that cannot open a connection.
    case tcpAcknowledgement
    case mark(UInt32)
    /// The packet travels from the initiator of a connection with this conntrack mark.
    case connectionMark(UInt32)
    case transparentSocket

    case setMark(UInt32)
    /// The same, but the bits of `keeping` stay as they are.
    case mergeMark(UInt32, keeping: UInt32)
    case countDestinationPort(in: Ruleset.NamedSet)
    case setConnectionMark(UInt32)
    /// Assigns the packet to the socket of its connection, or else to the transparent listener on this port.
    case tproxy(AddressFamily, port: Int)
    case masquerade
    /// Rewrites the destination to the address of the input interface.
    case redirect
    /// Answers TCP with a reset, and anything else with "port unreachable".
    case reject(Transport)
    case notrack
    case counter
    case accept
    case drop
    case `return`
    case goto(String)
}
