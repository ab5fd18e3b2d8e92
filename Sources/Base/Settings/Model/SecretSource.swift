import Support

/// Where a secret comes from. A file of its own is read when the secret is needed, and again on a reload.
package enum SecretSource: Sendable, Hashable {
    /// Written in the configuration.
    case inline(Secret)
    /// The secret has a file of its own.
    case file(String)
    /// On a line of `tokens_file`; `place` is `FILE:LINE`.
    case listed(Secret, place: String)
    /// The secret is in `$GOTUNNEL_TOKEN`.
    case environment

    /// The variable of `.environment`. The executable unsets it once the secret was read.
    package static let variable = "GOTUNNEL_TOKEN"
    /// The largest secret file, in bytes.
    static let largestFile = 4_096

    /// The secret, without white space around it. Throws what is wrong with the file or the variable, never the text.
    package func read(in configEnvironment: ConfigEnvironment) throws(SecretError) -> Secret {
        switch self {
        case .inline(let secret), .listed(let secret, _): return secret
        case .environment:
            guard let text = configEnvironment.variable(Self.variable) else {
                throw SecretError(message: "$\(Self.variable) is not set", hint: "set it, or name a token_file")
            }
            return try Self.checked(Array(text.utf8), from: "$\(Self.variable)")
        case .file(let path):
            return try Self.checked(
                Self.privateBytes(path, in: configEnvironment, limit: Self.largestFile), from: PrintableText.clean(path))
        }
    }

    /// Reads a file that must be private: readable only by its owner, or below `$CREDENTIALS_DIRECTORY`.
    static func privateBytes(_ path: String, in configEnvironment: ConfigEnvironment, limit: Int) throws(SecretError) -> [UInt8] {
        let shown = PrintableText.looksLikeSecret(path) ? "a file" : PrintableText.clean(path)
        let contents: FileContents
        do {
            contents = try configEnvironment.files.read(path, limit: limit)
        } catch {
            let isLostToken: Bool = error == .missing && PackageLayout.isWorkerToken(path)
            let rejoin = "run gotunnelctl invite NAME --replace on a controller, and join with that invitation"
            throw SecretError(message: "cannot read \(shown): \(error)", hint: isLostToken ? rejoin : error.hint)
        }
        if contents.isReadableByOthers, !isCredential(path, in: configEnvironment) {
            throw SecretError(
                message: "\(shown) is readable by other users",
                hint: "run chmod 600 \(shown) (440 if its group needs it), or give a Kubernetes Secret defaultMode: 0440")
        }
        return contents.bytes
    }

    /// Whether a path lies below `$CREDENTIALS_DIRECTORY`, whose files systemd guards by other means than their modes.
    private static func isCredential(_ path: String, in configEnvironment: ConfigEnvironment) -> Bool {
        guard let directory = configEnvironment.credentialsDirectory, directory.hasPrefix("/") else { return false }
        let steps = path.split(separator: "/")
        return path.hasPrefix("/") && !steps.contains("..") && steps.starts(with: directory.split(separator: "/"))
    }

    static func text(_ bytes: [UInt8], from place: String) throws(SecretError) -> String {
        guard let text = String(fileBytes: bytes) else {
            throw SecretError(message: "\(place) is not UTF-8 text", hint: "save it as UTF-8")
        }
        return text
    }

    private static func checked(_ bytes: [UInt8], from place: String) throws(SecretError) -> Secret {
        let blank: Set<UInt8> = [0x20, 0x09, 0x0a, 0x0d]
        let decoded = Array(try Self.text(bytes, from: place).utf8)
        let text = decoded.drop { blank.contains($0) }.reversed().drop { blank.contains($0) }.reversed()
        guard !text.isEmpty else { throw SecretError(message: "\(place) is empty", hint: "run gotunnelctl token new") }
        guard text.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw SecretError(
                message: "\(place) contains more than one word, or unprintable bytes",
                hint: "put only the secret in it, on one line")
        }
        return Secret(String(decoding: text, as: UTF8.self))
    }
}

/// Why a secret cannot be read. Never contains any part of it.
package struct SecretError: Error, Sendable, Equatable, CustomStringConvertible {
    package let message: String
    /// How to fix it.
    package let hint: String

    package var description: String { "\(message); \(hint)" }
}
