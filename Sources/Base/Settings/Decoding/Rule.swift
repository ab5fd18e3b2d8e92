import Addresses
import Support

/// How one kind of scalar is parsed and described in error messages.
package struct Rule<Value: Sendable>: Sendable {
    /// Why a value was rejected. Nil fields default to the rule's texts.
    package struct Rejection: Error {
        /// What is wrong; nil for "expected …, found …".
        package var message: String?
        /// The value that was meant; nil if only the rule's example can be given.
        package var suggestion: String?
        /// The complete hint; nil for one that is made of the suggestion or the example.
        package var hint: String?

        package init(message: String? = nil, suggestion: String? = nil, hint: String? = nil) {
            self.message = message
            self.suggestion = suggestion
            self.hint = hint
        }
    }

    /// What is expanded before parsing.
    enum Expansion {
        /// Nothing: in a hook's argument, a shell may expand the hook's own variables.
        case verbatim
        case variables
        /// Variables and `~`.
        case path
        /// The same, but `$CREDENTIALS_DIRECTORY/` stays.
        case credentialPath
    }

    var expansion = Expansion.variables
    /// Completes "expected …".
    package let expected: String
    /// A valid value, which shows the form.
    package private(set) var example: String
    /// Whether the text must not be shown.
    package var isSecret = false
    /// Reads a text; the flag tells whether it was quoted.
    package let parse: @Sendable (_ text: String, _ quoted: Bool) -> Result<Value, Rejection>

    package init(
        _ expected: String, example: String, isSecret: Bool = false,
        parse: @escaping @Sendable (_ text: String, _ quoted: Bool) -> Result<Value, Rejection>
    ) {
        self.expected = expected
        self.example = example
        self.isSecret = isSecret
        self.parse = parse
    }

    /// A rule that takes what `read` returns, quoted or not.
    package init(_ expected: String, example: String, reading read: @escaping @Sendable (String) -> Value?) {
        self.init(expected, example: example) { text, _ in read(text).map { .success($0) } ?? .failure(Rejection()) }
    }

    /// - Parameter prefix: what stands before the value, such as its key.
    func hint(for rejection: Rejection, prefix: String) -> String {
        rejection.hint ?? rejection.suggestion.map { "write \(prefix)\($0)" } ?? Hint.example(example)
    }

    func expanding(_ expansion: Expansion) -> Rule {
        var rule = self
        rule.expansion = expansion
        return rule
    }

    /// The same rule for a key that its usual example would not fit.
    func with(example: String) -> Rule {
        var rule = self
        rule.example = example
        return rule
    }
}

// MARK: Numbers, durations, sizes

extension Rule where Value == Int {
    /// A whole number. Templates and variables put it in quotes.
    package static func number(_ range: ClosedRange<Int>, example: String) -> Rule {
        Rule("a whole number from \(range.lowerBound) to \(range.upperBound)", example: example) { text, _ in
            guard text.utf8.count <= 18, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let number = Int(text),
                range.contains(number)
            else { return .failure(Rejection()) }
            return .success(number)
        }
    }

    /// A TCP port.
    package static let port = number(1...65_535, example: "20022")

    /// Whole days, as a number or as a duration.
    package static func days(_ range: ClosedRange<Int>, example: String) -> Rule {
        Rule("a whole number of days from \(range.lowerBound) to \(range.upperBound)", example: example) { (text: String) in
            let days: Int? = Int(text) ?? DurationText.parse(text).flatMap { Int(exactly: $0 / .seconds(86_400)) }
            return days.flatMap { range.contains($0) ? $0 : nil }
        }
    }

    /// A number of bytes.
    package static func size(_ range: ClosedRange<Int>, example: String) -> Rule {
        let bounds = "\(ByteSize.format(range.lowerBound)) to \(ByteSize.format(range.upperBound))"
        return Rule("a size from \(bounds)", example: example) { text, _ in
            guard let size = ByteSize.parse(text) else {
                return .failure(
                    Rejection(hint: "write a number with the unit Ki, Mi, Gi or Ti (powers of 1024), or k, M, G or T"))
            }
            return range.contains(size)
                ? .success(size) : .failure(Rejection(suggestion: ByteSize.format(range.nearest(to: size))))
        }
    }
}

extension Rule where Value == Duration {
    /// - Parameter bareBelow: a number without a unit is seconds if it is below this, and otherwise refused as ambiguous.
    package static func duration(_ range: ClosedRange<Duration>, example: String, bareBelow: Duration? = nil) -> Rule {
        let bounds = "\(DurationText.format(range.lowerBound)) to \(DurationText.format(range.upperBound))"
        return Rule("a duration from \(bounds)", example: example) { text, _ in
            guard let value = DurationText.parse(text, bareSeconds: true) else {
                let minutes: Duration? = DurationText.parse(text.lowercased())
                return .failure(Rejection(suggestion: minutes.map { DurationText.format(range.nearest(to: $0)) }))
            }
            if let bareBelow, value >= bareBelow, DurationText.parse(text) == nil {
                let readings: [String] = ["ms", "s", "m", "h", "d"].map { text + $0 }.filter {
                    DurationText.parse($0).map(range.contains) ?? false
                }
                let hint: String? = readings.isEmpty ? nil : "write one of \(readings.joined(separator: ", "))"
                return .failure(Rejection(message: "\(text) has no unit", hint: hint))
            }
            return range.contains(value)
                ? .success(value) : .failure(Rejection(suggestion: DurationText.format(range.nearest(to: value))))
        }
    }
}

extension ClosedRange {
    fileprivate func nearest(to value: Bound) -> Bound { Swift.min(Swift.max(value, lowerBound), upperBound) }
}

// MARK: Words

extension Rule where Value == Bool {
    package static let boolean = Rule("true or false", example: "true") { text, _ in
        switch text.lowercased() {
        case "true": .success(true)
        case "false": .success(false)
        case "yes", "y", "on", "1": .failure(Rejection(suggestion: "true"))
        case "no", "n", "off", "0": .failure(Rejection(suggestion: "false"))
        default: .failure(Rejection())
        }
    }
}

extension Rule where Value: RawRepresentable<String> & CaseIterable {
    /// One of the words of an enum; `also` maps other spellings to them.
    package static func word(_ type: Value.Type, example: String, also: [String: Value] = [:]) -> Rule {
        let words = Value.allCases.map(\.rawValue)
        return Rule("one of \(words.joined(separator: ", "))", example: example) { text, _ in
            if let value = Value(rawValue: text.lowercased()) ?? also[text.lowercased()] { return .success(value) }
            return .failure(Rejection(suggestion: Spelling.nearest(to: text, among: words)))
        }
    }
}

extension Rule where Value == String {
    /// The name of a server or client.
    package static let processName = Rule("a name", example: "worker-1") { text, _ in
        if let name = Names.processName(text) { return .success(name) }
        return .failure(invalidName(text, "letters, digits, hyphens and dots, at most \(Names.longest) bytes"))
    }

    /// The name of a service or an exposure.
    package static let label = Rule("a name", example: "kubelet") { text, _ in
        if let name = Names.label(text) { return .success(name) }
        return .failure(invalidName(text, "letters, digits and hyphens, at most 63 bytes"))
    }

    private static func invalidName(_ text: String, _ allowed: String) -> Rejection {
        Rejection(
            message: "\(PrintableText.quoted(text)) is not a valid name (\(allowed))", suggestion: Names.suggestion(for: text))
    }

    /// A file or directory.
    package static func path(_ example: String) -> Rule {
        Rule("a path", example: example) { text, _ in
            if PrintableText.looksLikeSecret(text), !text.contains("/") {
                return .failure(Rejection(message: "this looks like the secret itself, not a file path"))
            }
            guard (1...4_096).contains(text.utf8.count), text.unicodeScalars.allSatisfy({ $0.value >= 0x20 && $0.value != 0x7f })
            else {
                return .failure(Rejection())
            }
            return .success(text)
        }.expanding(.path)
    }

    /// The path of a Unix socket, which the system bounds (`sun_path`).
    package static let socketPath = Rule("a path of at most 107 bytes", example: "/run/gotunnel/server.sock") { text in
        (1...107).contains(text.utf8.count) && text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7f }
            ? text : nil
    }.expanding(.path)

    /// The name of a TCP congestion control algorithm, or `auto` or `system`.
    static let congestionControl = Rule("auto, system, or an algorithm such as bbr or cubic", example: "auto") { text in
        (1...15).contains(text.utf8.count) && text.utf8.allSatisfy { $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "_") }
            ? text.lowercased() : nil
    }

    /// One argument of a command.
    package static let argument = Rule("text", example: "/usr/local/bin/take-address") { text in
        (1...4_096).contains(text.utf8.count) && !text.utf8.contains(0) ? text : nil
    }

    /// A path of an HTTP request.
    package static let httpPath = Rule("a path that starts with /", example: "/readyz") { text in
        text.hasPrefix("/") && text.utf8.count <= 1_024 && text.utf8.allSatisfy { (0x21...0x7e).contains($0) } ? text : nil
    }
}

extension Rule where Value == Secret {
    /// A secret written in the file. Its text appears in no message.
    package static let secret = Rule("a token", example: "\"...\" (gotunnelctl token new)", isSecret: true) { text, _ in
        guard (1...1_024).contains(text.utf8.count), text.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            return .failure(
                Rejection(
                    message: "it is empty, longer than 1 KiB, or contains spaces or unprintable bytes",
                    hint: "run gotunnelctl token new"))
        }
        return .success(Secret(text))
    }
}

// MARK: Addresses

extension Rule where Value == HostPort {
    /// - Parameter listKey: the key to use instead for several.
    static func address(_ example: String, _ form: AddressForm, listKey: String? = nil) -> Rule {
        Rule("host:port", example: "\"\(example)\"") { text, _ in
            form.parse(text, usualPort: HostPort(example)?.port ?? 17_000).mapError { parseError in
                let shown = PrintableText.quoted(text)
                // Hints repeat the text, so give none for what may be a secret.
                guard !PrintableText.looksLikeSecret(text) else { return Rejection(message: "\(shown): \(parseError.message)") }
                if let list = listed(text, form) {
                    return Rejection(
                        message: "\(shown): these are several addresses",
                        hint: listKey.map { "write \($0): \(list)" } ?? "write one, or a list where the key takes one: \(list)")
                }
                if parseError.suggestion == nil, let address = withExampleHost(text, from: example) {
                    return Rejection(message: "\(shown): \(parseError.message)", hint: Hint.example("\"\(address)\""))
                }
                let suggestion = parseError.suggestion ?? completed(text, from: example, form)
                return Rejection(
                    message: "\(shown): \(parseError.message)", suggestion: suggestion.map { "\"\($0)\"" }, hint: parseError.hint)
            }
        }
    }

    /// A few addresses with commas, semicolons or spaces between them, as a YAML list.
    private static func listed(_ text: String, _ form: AddressForm) -> String? {
        let parts = text.split { ",; ".contains($0) }.map(String.init)
        guard parts.count > 1, text.utf8.count <= 400, parts.allSatisfy({ (try? form.parse($0).get()) != nil }) else {
            return nil
        }
        return "[\(parts.map { "\"\($0)\"" }.joined(separator: ", "))]"
    }

    /// A port without its host, completed from the example, whose host need not be the one that is meant.
    private static func withExampleHost(_ text: String, from example: String) -> HostPort? {
        guard let example = HostPort(example), let port = Int(text.trimmingPrefix(":")) else { return nil }
        return HostPort(host: example.host, port: port)
    }

    /// A host without its port, completed from the example. A target may have any port.
    private static func completed(_ text: String, from example: String, _ form: AddressForm) -> String? {
        guard let example = HostPort(example), !text.contains(":"), Int(text) == nil else { return nil }
        return Host(text).map { "\($0):\(form.use == .target ? "PORT" : "\(example.port)")" }
    }
}

extension Rule where Value == IPAddress {
    package static let ipAddress = Rule("an IP address", example: "\"127.0.0.1\"", reading: { IPAddress(typed: $0) })
}

extension Rule where Value == String {
    /// TLS allows no IP address as a server name.
    static let serverName = Rule("a DNS name", example: "tunnel.example.org") { (text: String) in
        if case .name(let name)? = Host(text) { name } else { nil }
    }
}

extension Rule where Value == Host {
    package static let host = Rule("a host name or an IP address", example: "\"10.1.0.5\"", reading: { Host(typed: $0) })
}

extension Rule where Value == CIDR {
    package static let cidr = Rule("a CIDR range", example: "\"10.244.0.0/16\"") { text, _ in
        if let cidr = CIDR(text) { return .success(cidr) }
        if let address = IPAddress(typed: text) {
            guard address.bytes.last == 0 else { return .success(CIDR(address)) }
            let message = "\(PrintableText.quoted(text)) may be a network or one address"
            return .failure(Rejection(message: message, hint: "add the prefix length, which for one address is \(CIDR(address))"))
        }
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        if parts.count == 2, let address = IPAddress(String(parts[0])), let length = Int(parts[1]),
            (0...address.bytes.count * 8).contains(length)
        {
            let suggestion = "\"\(address.masked(to: length))/\(length)\""
            return .failure(
                Rejection(message: "\(PrintableText.quoted(text)) has bits set after the first \(length)", suggestion: suggestion)
            )
        }
        return .failure(Rejection())
    }
}

extension Rule where Value == PortRange {
    package static let portRange = Rule("a port or a range of ports", example: "\"20000-20999\"") { text, _ in
        if let range = PortRange(text) { return .success(range) }
        let ends = text.split(separator: "-").compactMap { Int($0) }
        if ends.count == 2, ends[0] > ends[1], let turned = PortRange("\(ends[1])-\(ends[0])") {
            return .failure(
                Rejection(message: "the range \(PrintableText.quoted(text)) ends before it starts", suggestion: "\"\(turned)\""))
        }
        return .failure(rejection(ofPorts: text))
    }

    /// Recognises how firewalls and Docker write ports.
    private static func rejection(ofPorts text: String) -> Rejection {
        let shown: String = PrintableText.quoted(text)
        let parts: [String] = text.lowercased().split(separator: "/").map(String.init)
        if parts.count == 2, parts.contains(where: ["tcp", "udp"].contains), let range = parts.compactMap({ PortRange($0) }).first
        {
            return Rejection(message: "\(shown) has a protocol, but a port counts for both TCP and UDP", suggestion: "\(range)")
        }
        if let range = PortRange(text.replacing(":", with: "-")) {
            return Rejection(message: "\(shown) has a colon, but a range takes a hyphen", suggestion: "\(range)")
        }
        let words: [String] = text.split { ",; ".contains($0) }.map(String.init)
        if (2...20).contains(words.count), words.allSatisfy({ PortRange($0) != nil }) {
            return Rejection(
                message: "\(shown) is one item with several ports", hint: "write \(words.joined(separator: ", ")) without quotes")
        }
        return Rejection(hint: "use numbers, such as 5432 or 9100-9199")
    }
}

extension Rule where Value == NamePattern {
    package static let pattern = Rule(
        "a name or a pattern such as k8s-*", example: "\"k8s-*\"", reading: { try? NamePattern($0) })
}

extension Rule where Value == CertificatePin {
    package static let pin = Rule(
        "the SHA-256 of a certificate (64 hex digits)", example: "the sha256 that the server logs at startup"
    ) {
        text in
        CertificatePin(text)
    }
}

extension Rule where Value == CertificateSerial {
    static let serial = Rule(
        "the serial number of a certificate (40 hex digits at most)", example: "what openssl x509 -noout -serial -in FILE prints",
        reading: { CertificateSerial($0) })
}
