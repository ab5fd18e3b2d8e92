import Addresses

/// One nftables table of the family `inet`.
package struct Ruleset: Sendable, Equatable {
    package typealias Rule = [Statement]

    package struct Chain: Equatable, Sendable {
        package enum Hook: Int, Sendable {
            case prerouting, input, forward, output, postrouting
            /// The chain needs a `device`.
            case ingress
        }

        package enum Kind: String, Sendable {
            case filter, route, nat
        }

        package var name: String
        /// Nil for a chain that is only jumped to.
        var base: Base?
        package var rules: [Rule]
        /// The interface of a chain in the hook `ingress`.
        package var device: String?

        package struct Base: Equatable, Sendable {
            package var kind: Kind
            package var hook: Hook
            package var priority: Int32
        }

        package init(_ name: String, _ rules: [Rule]) {
            self.name = name
            self.rules = rules
        }

        package init(_ name: String, _ kind: Kind, _ hook: Hook, priority: Int32, _ rules: [Rule]) {
            self.init(name, rules)
            self.base = Base(kind: kind, hook: hook, priority: priority)
        }
    }

    package struct NamedSet: Equatable, Sendable {
        package enum Elements: Equatable, Sendable {
            /// The ranges may overlap.
            case ranges([CIDR])
            /// Addresses with ports.
            case endpoints([HostPort])
            /// Ports with a counter each, which rules add and the kernel expires.
            case countedPorts
            /// The same with addresses.
            case countedAddresses
            /// Addresses that rules add and the kernel expires.
            case learnedAddresses
            /// The same, but many more, and for a few seconds.
            case recentAddresses
            /// UDP calls that rules add and the kernel expires: the caller's address, its port and the port that it has called.
            case calls
            /// The kernel removes the addresses after so many seconds.
            case expiring([IPAddress], seconds: Int)
            /// A map from addresses to addresses.
            case translations([IPAddress: IPAddress])
        }

        package var name: String
        package var family: AddressFamily
        var elements: Elements

        /// Ignores the other family's.
        package init(_ name: String, _ family: AddressFamily, ranges: [CIDR]) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .ranges(ranges.filter { AddressFamily($0.network) == family })
        }

        /// Ignores names, and the other family's addresses.
        package init(_ name: String, _ family: AddressFamily, endpoints: [HostPort]) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .endpoints(endpoints.filter { $0.address.map(AddressFamily.init) == family })
        }

        package init(countingPorts name: String) {
            self.name = name
            self.family = .ipv4
            self.elements = .countedPorts
        }

        package init(countingAddresses name: String, _ family: AddressFamily) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .countedAddresses
        }

        package init(_ name: String, ipv4Translations: [IPAddress: IPAddress]) {
            self.name = name
            self.family = .ipv4
            self.elements = .translations(ipv4Translations)
        }

        package init(_ name: String, _ family: AddressFamily, expiring addresses: [IPAddress], seconds: Int) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .expiring(addresses, seconds: seconds)
        }

        package init(learningAddresses name: String, _ family: AddressFamily) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .learnedAddresses
        }

        package init(recentAddresses name: String, _ family: AddressFamily) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .recentAddresses
        }

        package init(calls name: String, _ family: AddressFamily) {
            self.name = "\(name)_\(family.keyword)"
            self.family = family
            self.elements = .calls
        }

        /// Nil if the kernel changes it.
        package var count: Int? {
            switch self.elements {
            case .ranges(let ranges): ranges.count
            case .endpoints(let endpoints): endpoints.count
            case .translations(let map): map.count
            case .countedPorts, .countedAddresses, .learnedAddresses, .recentAddresses, .calls, .expiring: nil
            }
        }

        package var endpoints: [HostPort] { if case .endpoints(let endpoints) = self.elements { endpoints } else { [] } }

        package var destinations: [CIDR] {
            switch self.elements {
            case .ranges(let ranges): ranges
            case .endpoints(let endpoints): endpoints.compactMap { $0.address.map { CIDR($0) } }
            case .countedPorts, .countedAddresses, .learnedAddresses, .recentAddresses, .calls, .expiring, .translations: []
            }
        }
    }

    package let table: String
    package var sets: [NamedSet] = []
    package var chains: [Chain] = []

    package init(table: String, sets: [NamedSet] = [], chains: [Chain] = []) {
        self.table = table
        self.sets = sets
        self.chains = chains
    }
}
