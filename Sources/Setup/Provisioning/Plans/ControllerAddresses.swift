import Addresses
import Netlink
import Settings
import Support

/// Where a controller listens and is reached.
package struct ControllerAddresses: Sendable, Equatable {
    /// The values of the command line options, in which the port is optional.
    package struct Options: Codable, Sendable, Equatable {
        package var advertise: [String]
        package var peer: String?
        package var listen: String?
        /// Whether a DNS name makes it listen on IPv6 too. Nil in a record from before version 0.6.0, so that repeating a command
        /// after an upgrade opens nothing.
        var namesHaveIPv6: Bool? = true

        package init(advertise: [String], peer: String? = nil, listen: String? = nil) {
            self.advertise = advertise
            self.peer = peer
            self.listen = listen
        }

        /// For a controller that moves: an omitted `--peer-address` or `--listen` that named the advertised address follows it.
        package func following(_ earlier: Options?) -> Options {
            guard let old = earlier?.advertise.first.flatMap(Self.parts), let new = advertise.first.flatMap(Self.parts) else {
                return self
            }
            func moved(_ text: String?) -> String? {
                guard let (host, port) = text.flatMap(Self.parts), host == old.host else { return nil }
                return (port == old.port ? new.port : port).flatMap { HostPort(host: new.host, port: $0)?.description }
                    ?? "\(new.host)"
            }
            let isLiteral = IPAddress(new.host.description) != nil
            return Options(
                advertise: advertise, peer: peer ?? moved(earlier?.peer),
                listen: listen ?? (isLiteral ? moved(earlier?.listen) : nil))
        }

        /// The advertised DNS names.
        fileprivate var names: Set<Host> {
            Set(advertise.compactMap { Self.parts($0)?.host }.filter { IPAddress($0.description) == nil })
        }

        private static func parts(_ text: String) -> (host: Host, port: Int?)? {
            Host(typed: text).map { ($0, nil) } ?? (try? AddressForm(.listener).parse(text).get()).map { ($0.host, $0.port) }
        }
    }

    private static let defaultPort = 17_000
    private static let maximumAdvertised = 8

    /// Workers dial these.
    package let advertise: [HostPort]
    /// The other controllers dial this.
    package let peer: HostPort
    package let listen: HostPort
    let options: Options
    /// The configuration keys that the given options name.
    let givenKeys: Set<String>

    /// - Parameter earlier: those of an earlier run. They stand in for omitted ones, which must not move a working controller.
    package init(_ given: Options, earlier: Options? = nil) throws(SetupError) {
        let advertise = given.advertise.isEmpty ? earlier?.advertise ?? [] : given.advertise
        let peer = given.peer ?? earlier?.peer
        let listen = given.listen ?? earlier?.listen
        var options = Options(advertise: advertise, peer: peer, listen: listen)
        options.namesHaveIPv6 = given.namesHaveIPv6
        if let earlier, options.names.isSubset(of: earlier.names) { options.namesHaveIPv6 = earlier.namesHaveIPv6 }
        self.options = options
        let keys = [
            ("advertise", !given.advertise.isEmpty), ("cluster.advertise", given.peer != nil), ("addr", given.listen != nil),
        ]
        givenKeys = Set(keys.filter(\.1).map { "server.\($0.0)" })
        var advertised: [HostPort] = []
        for text in advertise {
            let address = try Self.dialled(text, option: "--advertise")
            if !advertised.contains(address) { advertised.append(address) }
        }
        guard let first = advertised.first else {
            throw SetupError(.usage, "a controller needs --advertise ADDRESS: the address or DNS name at which workers reach it")
        }
        guard advertised.count <= Self.maximumAdvertised else {
            throw SetupError(.usage, "--advertise takes at most \(Self.maximumAdvertised) addresses")
        }
        self.advertise = advertised
        let direct = advertised.filter { $0.webSocketPath == nil }
        // Controllers do not link through a WebSocket front, which often runs on the controller itself.
        let fallback = direct.first?.description ?? "\(first.host)"
        // The advertised port may be a router's, which forwards it to that of --listen.
        let outerPort: Int = direct.first?.port ?? Self.defaultPort
        let ownPort: Int = try Self.parse(listen ?? "0.0.0.0", option: "--listen", .listener, port: outerPort).port
        self.peer = try Self.reachable(peer ?? fallback, option: "--peer-address", port: ownPort)
        let usesIPv6: Bool = (direct + [self.peer]).contains { $0.address?.isIPv6 ?? options.namesHaveIPv6 ?? false }
        self.listen = try Self.parse(listen ?? (usesIPv6 ? "::" : "0.0.0.0"), option: "--listen", .listener, port: self.peer.port)
    }

    /// Advertised addresses that may be mistyped. Each can be right, as behind NAT or with split DNS, so none is an error.
    /// - Parameters:
    ///   - local: this machine's addresses.
    ///   - resolves: whether a DNS name has an address.
    package func doubts(local: Set<IPAddress>, resolves: (String) -> Bool) -> [String] {
        var seen: Set<Host> = []
        return (advertise + [peer]).map(\.host).filter { seen.insert($0).inserted }.compactMap { host in
            let remedy = "if it is mistyped, run gotunnelctl readdress --advertise ADDRESS"
            guard case .address(let address) = host else {
                return resolves(host.description) ? nil : "\(host) does not resolve on this machine; \(remedy)"
            }
            guard !local.contains(address), !address.isLoopback else { return nil }
            return "\(host) is not an address of this machine, which is right only behind NAT or a load balancer; \(remedy)"
        }
    }

    /// Returns a warning if the other controllers would dial what looks like a virtual address of keepalived or kube-vip.
    package func virtualPeerAddress(on networks: MachineNetworks) -> String? {
        guard options.peer == nil, let address = peer.address, !address.isIPv6, !address.isLoopback else { return nil }
        let beside: [MachineNetworks.Address] = networks.addresses.filter { $0.address != address && $0.subnet.contains(address) }
        guard networks.addresses.contains(where: { $0.address == address && $0.subnet == CIDR(address) }),
            let own = beside.map(\.address.description).min()
        else { return nil }
        return "\(address) looks like a virtual address, and the other controllers would lose this one when it moves; "
            + "if so, run gotunnelctl readdress --peer-address \(own)"
    }

    /// Throws if a new controller would tell its peers to dial the one that has invited it.
    package func expectOwnPeerAddress(inviter: HostPort) throws(SetupError) {
        guard options.peer == nil, peer == inviter else { return }
        throw SetupError(
            .usage,
            "the inviting controller advertises \(peer) too; controllers may share a virtual address for the workers, but each "
                + "needs --peer-address with an address of its own (on those that are set up: gotunnelctl readdress)")
    }

    package static func == (left: Self, right: Self) -> Bool { left.options == right.options }

    /// An address at which workers dial a controller.
    package static func dialled(_ typed: String, option: String) throws(SetupError) -> HostPort {
        let text: String = typed.withoutSurroundingSpace
        if let url = HostPort.front(resembling: text) {
            throw SetupError(
                .usage,
                "\(option): a URL must start with wss://; write \(url) for a WebSocket front, or HOST:PORT for the server itself")
        }
        guard HostPort.isWebSocketURL(text) else { return try reachable(text, option: option, port: defaultPort) }
        guard let url = HostPort.server(text) else {
            throw SetupError(.usage, "\(option) takes a URL only as wss://HOST[:PORT][/PATH], of at most 253 bytes")
        }
        return url
    }

    /// Where a worker listens that the controllers dial at `dial`.
    /// - Parameter text: the value of `--listen`.
    package static func listening(_ text: String?, dialledAt dial: HostPort) throws(SetupError) -> HostPort {
        try parse(text ?? (dial.address?.isIPv6 == true ? "::" : "0.0.0.0"), option: "--listen", .listener, port: dial.port)
    }

    private static func reachable(_ text: String, option: String, port: Int) throws(SetupError) -> HostPort {
        let address = try parse(text, option: option, .remote, port: port)
        if let literal = IPAddress(address.host.description), literal.isAny {
            throw SetupError(.usage, "\(option) \(text): other machines cannot dial that; use an address of this machine")
        }
        return address
    }

    private static func parse(_ text: String, option: String, _ use: AddressForm.Use, port: Int) throws(SetupError) -> HostPort {
        do { return try AddressForm(use, defaultPort: port, prefersWholeIPv6: true).parse(text).get() } catch {
            throw SetupError(
                .usage,
                "\(option) \(PrintableText.quoted(text)) is not an address: \(error.message); use HOST, HOST:PORT or [IPV6]:PORT")
        }
    }
}
