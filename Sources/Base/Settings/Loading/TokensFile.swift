import Support

/// `server.tokens_file`: many tokens in one file, because systemd gives a service room for only 256 credentials.
///
///     # TOKEN CLIENT...
///     gt1_0a1b2c3d_... worker-1
///     gt1_4e5f6a7b_... edge-* lab-7
package enum TokensFile {
    /// In bytes: room for 100 000 tokens and more.
    private static let largest = 16 << 20

    /// Reports the first invalid line by number only: any word of it may be a token.
    package static func read(
        _ path: String, in configEnvironment: ConfigEnvironment, weakAllowed: Bool
    ) throws(SecretError) -> [TokenSettings] {
        let shown = PrintableText.clean(path)
        let bytes: [UInt8] = try SecretSource.privateBytes(path, in: configEnvironment, limit: largest)
        let text: String = try SecretSource.text(bytes, from: shown)
        var tokens: [TokenSettings] = []
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = line.split { $0.isWhitespace || $0 == "," }.prefix { !$0.hasPrefix("#") }.map(String.init)
            guard let first = words.first else { continue }
            let place = "\(shown):\(index + 1)"
            let secret = Secret(first)
            let clients = words.dropFirst().compactMap { PrintableText.looksLikeSecret($0) ? nil : try? NamePattern($0) }
            // A missing name is an error, so that a truncated line is not valid for every client.
            guard !clients.isEmpty, clients.count == words.count - 1 else {
                throw SecretError(
                    message: "\(place) is not a token followed by client names",
                    hint: "write TOKEN NAME, with * as the name for any client")
            }
            guard secret.isStrong || weakAllowed else {
                throw SecretError(message: "the token at \(place) is weak", hint: "generate one with gotunnelctl token new")
            }
            // `*` alone makes a shared token, of which the server warns.
            tokens.append(
                TokenSettings(
                    source: .listed(secret, place: place), clients: clients.contains { $0.description == "*" } ? [] : clients))
        }
        return tokens
    }
}
