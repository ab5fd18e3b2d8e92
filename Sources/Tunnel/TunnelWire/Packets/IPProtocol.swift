/// A protocol number of IANA.
package struct IPProtocol: Equatable, Sendable {
    static let hopByHopOptions = IPProtocol(number: 0)
    package static let icmp = IPProtocol(number: 1)
    package static let ipip = IPProtocol(number: 4)
    package static let tcp = IPProtocol(number: 6)
    package static let udp = IPProtocol(number: 17)
    static let routing = IPProtocol(number: 43)
    static let fragment = IPProtocol(number: 44)
    package static let icmpv6 = IPProtocol(number: 58)
    package static let destinationOptions = IPProtocol(number: 60)
    /// For experiments (RFC 3692). It carries a ``PairSignal``.
    static let pairSignal = IPProtocol(number: 253)

    package let number: UInt8
}
