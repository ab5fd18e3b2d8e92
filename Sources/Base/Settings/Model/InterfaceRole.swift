/// Where an interface of a Node leads. The node network lets every role but `outside` into the cluster.
package enum InterfaceRole: String, Sendable, CaseIterable {
    /// To this Node's pods, or through the CNI's overlay to those of other Nodes.
    case pods
    /// To containers or virtual machines of this machine that are not pods.
    case containers
    /// To other machines, which may use the cluster as this one does.
    case lan
    case outside
}

/// The name of an interface, or with a final `*` the beginning of many. nftables matches names in the same way.
package struct InterfacePattern: Sendable, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ text: String) { self.description = text }

    private var isWildcard: Bool { self.description.hasSuffix("*") }
    /// The text without the `*`.
    package var stem: Substring { self.description.dropLast(self.isWildcard ? 1 : 0) }

    package func matches(_ name: String) -> Bool { self.isWildcard ? name.hasPrefix(self.stem) : name == self.description }

    /// Whether some name matches both.
    package func overlaps(_ other: Self) -> Bool { self.matches(String(other.stem)) || other.matches(String(self.stem)) }

    /// A whole name comes before a wildcard, and `eth1*` before `eth*`.
    package static func isMoreSpecific(_ one: Self, than other: Self) -> Bool {
        (one.isWildcard ? 1 : 0, other.stem.count, one.description) < (
            other.isWildcard ? 1 : 0, one.stem.count, other.description
        )
    }
}
