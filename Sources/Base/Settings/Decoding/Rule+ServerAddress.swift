import Addresses
import Support

extension Rule where Value == HostPort {
    /// Like `address`, or a WebSocket URL.
    static func serverAddress(_ form: AddressForm = .server, listKey: String? = nil) -> Rule {
        let plain = Rule.address("203.0.113.11:17000", form, listKey: listKey)
        return Rule(plain.expected, example: plain.example) { text, quoted in
            guard HostPort.isWebSocketURL(text) else {
                guard let url = HostPort.front(resembling: text) else { return plain.parse(text, quoted) }
                let hint = "write \"\(url)\" for a WebSocket front, or HOST:PORT for the server itself"
                return .failure(Rejection(message: "\(PrintableText.quoted(text)): a URL must start with wss://", hint: hint))
            }
            return HostPort.parse(webSocketURL: text).mapError { error in
                // What precedes an @ may be a password.
                let shown = text.contains("@") ? "" : "\(PrintableText.quoted(text)): "
                return Rejection(message: shown + error.message, hint: error.hint ?? "write \"wss://HOST[:PORT]/PATH\"")
            }
        }
    }
}

extension AddressForm {
    static let server = AddressForm(.remote, defaultPort: HostPort.everywhere.port)

    /// For the addresses of a server's own cluster. If it listens on another port than the default, either could be meant.
    static func ownCluster(listeningAt address: HostPort) -> AddressForm {
        address.port == HostPort.everywhere.port ? .server : AddressForm(.remote)
    }
}
