/// One kind of traffic that a host firewall has to accept, in the terms of each firewall.
package enum FirewallRule: Sendable, Hashable {
    case port(Int, PortProtocol)
    /// Pods' connections to the apiserver, which pass the input chain with a destination that is not the machine's.
    case intercepted(mark: UInt32)
    case inputFromDevice
    case forwardFromDevice
    case forwardToDevice

    package enum Hook: String, Sendable {
        case input, forward
    }

    private static let device: String = NodeNetworkSettings.interface

    package var hook: Hook { self == .forwardFromDevice || self == .forwardToDevice ? .forward : .input }

    /// A port is open to the outside, where the operator may want to admit only some sources. gotunnel filters the rest itself.
    package var isPort: Bool { if case .port = self { true } else { false } }

    /// Continues "blocks".
    package var traffic: String {
        switch self {
        case .port(let port, let transport): "\(transport.rawValue.uppercased()) port \(port)"
        case .intercepted: "the pods' intercepted connections"
        case .inputFromDevice: "input from \(Self.device)"
        case .forwardFromDevice: "forwarding from \(Self.device)"
        case .forwardToDevice: "forwarding to \(Self.device)"
        }
    }

    /// - Parameter program: such as `iptables` or `ip6tables-legacy -t mangle`.
    package func command(_ program: String, chain: String) -> String { "\(program) -I \(chain) \(self.iptablesMatch) -j ACCEPT" }

    /// - Parameter table: its family and name.
    package func nftCommand(table: String, chain: String) -> String {
        "nft insert rule \(table) \(chain) \(self.nftMatch) accept"
    }

    package var iptablesMatch: String {
        switch self {
        case .port(let port, let transport): "-p \(transport.rawValue) --dport \(port)"
        case .intercepted(let mark): "-m mark --mark \(Self.hex(mark))/\(Self.mask(of: mark))"
        case .inputFromDevice, .forwardFromDevice: "-i \(Self.device)"
        case .forwardToDevice: "-o \(Self.device)"
        }
    }

    private var nftMatch: String {
        switch self {
        case .port(let port, let transport): "\(transport.rawValue) dport \(port)"
        // A shell would take a bare & for the end of the command.
        case .intercepted(let mark): "meta mark and \(Self.mask(of: mark)) == \(Self.hex(mark))"
        case .inputFromDevice, .forwardFromDevice: "iifname \(Self.device)"
        case .forwardToDevice: "oifname \(Self.device)"
        }
    }

    /// kube-router and Calico add bits to the upper half.
    private static func mask(of mark: UInt32) -> String { Self.hex(mark | 0xFFFF) }

    private static func hex(_ number: UInt32) -> String { "0x" + String(number, radix: 16) }
}
