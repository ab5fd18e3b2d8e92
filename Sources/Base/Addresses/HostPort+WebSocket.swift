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

    /// The WebSocket front that a URL of another scheme may mean. Nil for `https://HOST:17000`, which can only be the server:
    /// a front has a path, or a port such as 443 or 8443.
    package static func front(resembling text: String) -> HostPort? {
        let scheme: String = text.prefix { $0 != ":" }.lowercased()
        guard ["ws", "https"].contains(scheme), let url = Self.server("wss" + text.drop(while: { $0 != ":" })),
            let path = url.webSocketPath
        else { return nil }
        return scheme == "ws" || path != "/" || url.port % 1_000 == Self.webSocketPort ? url : nil
    }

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
        return parse(hasPort ? "\(authority)" : "\(authority):\(webSocketPort)").flatMap { address in
            var address = address
            address.webSocketPath = path.hasPrefix("/") ? "\(path)" : "/\(path)"
            guard address.description.utf8.count <= longestURL else {
                return .failure(ParseError(message: "it is longer than \(longestURL) bytes", hint: "shorten the path"))
            }
            return .success(address)
        }
    }
}
