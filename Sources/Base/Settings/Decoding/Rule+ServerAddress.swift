import Addresses
import Support

extension Rule where Value == HostPort {
    /// Like `address`, or a WebSocket URL.
    static func serverAddress(listKey: String? = nil) -> Rule {
        let plain = Rule.address("203.0.113.11:17000", listKey: listKey)
        return Rule(plain.expected, example: plain.example) { text, quoted in
            guard HostPort.isWebSocketURL(text) else {
                guard text.hasPrefix("ws://") || text.hasPrefix("https://"),
                    let url = HostPort.server("wss" + text.drop(while: { $0 != ":" }))
                else {
                    return plain.parse(text, quoted)
                }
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
