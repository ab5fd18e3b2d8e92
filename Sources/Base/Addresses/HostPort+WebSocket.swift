/// The addresses at which clients dial servers: `host:port`, or the URL `wss://host[:port][/path]` of a WebSocket front.
extension HostPort {
    static let webSocketScheme = "wss://"
    private static let webSocketPort = 443
    /// A URL is announced in the place of a host name, which has this bound.
    private static let longestURL = 253

    /// Takes both forms, unlike `init(_:)`.
    package static func server(_ text: String) -> HostPort? {
        isWebSocketURL(text) ? try? parse(webSocketURL: text).get() : HostPort(text)
    }

    package static func isWebSocketURL(_ text: String) -> Bool { text.lowercased().hasPrefix(Self.webSocketScheme) }

    /// `host:port`; of a URL, without the default port.
    package var authority: String {
        let host = if case .address(let address) = host, address.isIPv6 { "[\(address)]" } else { "\(host)" }
        return webSocketPath != nil && port == Self.webSocketPort ? host : "\(host):\(port)"
    }

    package static func parse(webSocketURL text: String) -> Result<HostPort, ParseError> {
        let rest = text.dropFirst(webSocketScheme.count)
        let authority = rest.prefix { !"/?#".contains($0) }
        let path = rest.dropFirst(authority.count)
        guard !authority.contains("@") else {
            return .failure(ParseError(message: "a URL takes no user or password", hint: "remove them"))
        }
        guard path.utf8.allSatisfy({ (0x21...0x7E).contains($0) }), !path.contains("#") else {
            return .failure(
                ParseError(message: "its path has a space, a # or a byte that is not ASCII", hint: "percent-encode it"))
        }
        let hasPort = authority.contains(":") && !authority.hasSuffix("]")
        return parse(hasPort ? "\(authority)" : "\(authority):\(webSocketPort)", allowingAnyHost: false).flatMap { address in
            var address = address
            address.webSocketPath = path.hasPrefix("/") ? "\(path)" : "/\(path)"
            guard address.description.utf8.count <= longestURL else {
                return .failure(ParseError(message: "it is longer than \(longestURL) bytes", hint: "shorten the path"))
            }
            return .success(address)
        }
    }
}
