import Settings
import Support

/// Where a controller listens and is reached.
package struct ControllerAddresses: Sendable, Equatable {
    /// The values of the command line options, in which the port is optional.
    package struct Options: Codable, Sendable, Equatable {
        package var advertise: [String]
        package var peer: String?
        package var listen: String?

        package init(advertise: [String], peer: String? = nil, listen: String? = nil) {
            self.advertise = advertise
            self.peer = peer
            self.listen = listen
        }
    }

    private static let defaultPort = 17_000
    private static let maximumAdvertised = 8

    /// For workers.
    package let advertise: [HostPort]
    /// For the other controllers.
    package let peer: HostPort
    package let listen: HostPort
    let options: Options

    /// - Parameter earlier: those of an earlier run. They stand in for omitted ones, which must not move a working controller.
    package init(_ given: Options, earlier: Options? = nil) throws(SetupError) {
        let advertise = given.advertise.isEmpty ? earlier?.advertise ?? [] : given.advertise
        let (peer, listen) = (given.peer ?? earlier?.peer, given.listen ?? earlier?.listen)
        options = Options(advertise: advertise, peer: peer, listen: listen)
        var advertised: [HostPort] = []
        for text in advertise {
            let address = try Self.advertised(text)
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
        self.peer = try Self.reachable(peer ?? fallback, option: "--peer-address", port: direct.first?.port ?? Self.defaultPort)
        let usesIPv6 = (direct + [self.peer]).contains { IPAddress($0.host.description)?.isIPv6 == true }
        self.listen = try Self.parse(listen ?? (usesIPv6 ? "::" : "0.0.0.0"), option: "--listen", port: self.peer.port)
    }

    private static func advertised(_ text: String) throws(SetupError) -> HostPort {
        guard text.contains("://") else { return try reachable(text, option: "--advertise", port: defaultPort) }
        guard let url = HostPort.server(text) else {
            throw SetupError(.usage, "--advertise takes a URL only as wss://HOST[:PORT][/PATH], of at most 253 bytes")
        }
        return url
    }

    private static func reachable(_ text: String, option: String, port: Int) throws(SetupError) -> HostPort {
        let address = try parse(text, option: option, port: port)
        if IPAddress(address.host.description)?.isAny == true {
            throw SetupError(.usage, "\(option) \(text): other machines cannot dial that; use an address of this machine")
        }
        return address
    }

    private static func parse(_ text: String, option: String, port: Int) throws(SetupError) -> HostPort {
        let withPort = Host(text).flatMap { HostPort(host: $0, port: port) } ?? HostPort("\(text):\(port)")
        guard let address = withPort ?? HostPort(text.hasPrefix(":") ? "0.0.0.0\(text)" : text) else {
            throw SetupError(
                .usage,
                "\(option) \"\(PrintableText.clean(text, limit: 80))\" is not an address; use HOST, HOST:PORT or [IPV6]:PORT")
        }
        return address
    }
}
