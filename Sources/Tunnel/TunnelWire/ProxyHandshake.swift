import NIOCore

/// The client's half of the exchange that makes a proxy connect to a server: HTTP CONNECT (RFC 9110, 9.3.6), or SOCKS5
/// (RFC 1928) with a user name and password (RFC 1929). Sans-IO. NIOSOCKS is not used because it cannot authenticate.
package struct ProxyHandshake: Sendable {
    package enum Step: Equatable, Sendable {
        case wait
        case send(ByteBuffer)
        /// What follows comes from the server, starting with `unread`.
        case connected(unread: ByteBuffer)
    }

    /// Repeats no text from the proxy, which could echo the credentials.
    package struct Failure: Error, Equatable, CustomStringConvertible {
        package let description: String
        /// The proxy has checked the password and refused it.
        package var isPasswordRefused = false

        package init(_ description: String) { self.description = description }

        fileprivate static func passwordRefused(_ what: String) -> Failure {
            var failure = Failure("\(what); \(ProxyHandshake.credentialsHint)")
            failure.isPasswordRefused = true
            return failure
        }
    }

    private enum State {
        case httpResponse
        case socksMethod(login: ByteBuffer?, request: ByteBuffer)
        case socksLogin(request: ByteBuffer)
        case socksReply
    }

    /// The limit on all that a proxy sends before it has connected, in bytes.
    package static let longestResponse = 32_768
    private static let credentialsHint = "check the user name and password"
    private static let credentialsMissing = Failure("it requires authentication; add a user name and password")

    package let firstMessage: ByteBuffer
    private var state: State
    private var input = ByteBuffer()
    /// The status of the HTTP response whose header fields are being skipped.
    private var status: Int?
    /// The authentication schemes that it offers, lower-cased.
    private var schemes: Set<String> = []
    private var hasSentBasicCredentials = false

    /// - Parameter basicCredentials: `USER:PASSWORD` in Base64.
    package init(httpTo host: String, port: UInt16, basicCredentials: String?) {
        let authority = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        let authorization = basicCredentials.map { "Proxy-Authorization: Basic \($0)\r\n" } ?? ""
        self.firstMessage = ByteBuffer(
            string: "CONNECT \(authority) HTTP/1.1\r\nHost: \(authority)\r\nUser-Agent: gotunnel\r\n\(authorization)\r\n")
        self.state = .httpResponse
        self.hasSentBasicCredentials = basicCredentials != nil
    }

    /// A name, a user name and a password have at most 255 bytes each.
    package init(socksTo host: String, port: UInt16, credentials: (user: String, password: String)?) {
        func counted(_ text: String) -> [UInt8] { [UInt8(clamping: text.utf8.count)] + text.utf8.prefix(255) }
        let address: [UInt8] =
            switch try? SocketAddress(ipAddress: host, port: 0) {
            case .v4(let ip): [1] + withUnsafeBytes(of: ip.address.sin_addr, Array.init)
            case .v6(let ip): [4] + withUnsafeBytes(of: ip.address.sin6_addr, Array.init)
            default: [3] + counted(host)
            }
        var request = ByteBuffer(bytes: [5, 1, 0] + address)
        request.writeInteger(port)
        let login = credentials.map { ByteBuffer(bytes: [1] + counted($0.user) + counted($0.password)) }
        self.firstMessage = ByteBuffer(bytes: login == nil ? [5, 1, 0] : [5, 2, 0, 2])
        self.state = .socksMethod(login: login, request: request)
    }

    /// Call `next` afterwards, until it returns `wait` or `connected`.
    package mutating func feed(_ bytes: ByteBuffer) { self.input.writeImmutableBuffer(bytes) }

    package mutating func next() throws(Failure) -> Step {
        switch self.state {
        case .httpResponse: return try self.readHTTPResponse()
        case .socksMethod(let login, let request):
            guard let (version, method) = self.input.readMultipleIntegers(as: (UInt8, UInt8).self) else { return .wait }
            guard version == 5 else { throw Self.mismatch("SOCKS5") }
            if method == 0 { return self.send(request, then: .socksReply) }
            guard let login else { throw Self.credentialsMissing }
            guard method == 2 else { throw Failure("it does not accept authentication by user name and password") }
            return self.send(login, then: .socksLogin(request: request))
        case .socksLogin(let request):
            guard let (_, status) = self.input.readMultipleIntegers(as: (UInt8, UInt8).self) else { return .wait }
            guard status == 0 else { throw Failure.passwordRefused("authentication failed") }
            return self.send(request, then: .socksReply)
        case .socksReply: return try self.readSOCKSReply()
        }
    }

    private mutating func send(_ bytes: ByteBuffer, then state: State) -> Step {
        self.state = state
        return .send(bytes)
    }

    private static func mismatch(_ name: String) -> Failure { Failure("its answer is not \(name); check its scheme and port") }

    // MARK: HTTP

    private mutating func readHTTPResponse() throws(Failure) -> Step {
        while let line = try self.readLine() {
            guard let status = self.status else {
                self.status = try Self.status(in: line)
                continue
            }
            guard line.isEmpty else {
                self.noteChallenges(in: line)
                continue
            }
            if status >= 400 { throw self.authenticationFailure(status) }
            if status >= 200 { return .connected(unread: self.input.slice()) }
            // An interim response; the final one follows.
            self.status = nil
        }
        return .wait
    }

    private mutating func noteChallenges(in line: ByteBufferView) {
        let field = String(decoding: line, as: UTF8.self).lowercased().split(separator: ":", maxSplits: 1)
        guard field.count == 2, field[0] == "proxy-authenticate" else { return }
        let challenges = field[1].split(separator: ",")
        self.schemes.formUnion(challenges.compactMap { $0.split(whereSeparator: \.isWhitespace).first.map(String.init) })
    }

    private func authenticationFailure(_ status: Int) -> Failure {
        guard self.schemes.isEmpty || self.schemes.contains("basic") else {
            let offered = ["NTLM", "Negotiate"].filter { self.schemes.contains($0.lowercased()) }.joined(separator: " and ")
            guard !offered.isEmpty else { return Failure("it does not offer Basic authentication; enable that on the proxy") }
            return Failure(
                "it offers only \(offered) authentication; run a local relay such as cntlm or px, and use that as the proxy")
        }
        return self.hasSentBasicCredentials ? .passwordRefused("authentication failed (HTTP \(status))") : Self.credentialsMissing
    }

    /// Without its line break. Read bytes stay in `input`, so its indices count from the start of the response.
    private mutating func readLine() throws(Failure) -> ByteBufferView? {
        let view = self.input.readableBytesView
        let end = view.firstIndex(of: UInt8(ascii: "\n"))
        guard end ?? view.endIndex < Self.longestResponse else { throw Failure("its response is too long") }
        guard let end else { return nil }
        self.input.moveReaderIndex(to: end + 1)
        return view[..<end].last == UInt8(ascii: "\r") ? view[..<(end - 1)] : view[..<end]
    }

    /// Throws for a failure, unless it is one of authentication, which the header fields explain.
    private static func status(in line: ByteBufferView) throws(Failure) -> Int {
        let words = line.split(separator: UInt8(ascii: " "), maxSplits: 2)
        guard line.starts(with: "HTTP/1.".utf8), words.count > 1, let status = Int(String(decoding: words[1], as: UTF8.self)),
            (100...599).contains(status)
        else { throw Self.mismatch("HTTP") }
        switch status {
        case ..<300, 401, 407: return status
        case 403, 405: throw Failure("it forbids CONNECT to this host or port (HTTP \(status)); allow it, or use port 443")
        case 500...: throw Failure("it cannot reach the server (HTTP \(status))")
        default: throw Failure("it rejected CONNECT (HTTP \(status))")
        }
    }

    // MARK: SOCKS5

    private static let socksErrors: [UInt8: String] = [
        2: "not allowed by its rules", 3: "network unreachable", 4: "host unreachable", 5: "connection refused", 6: "timed out",
        7: "command not supported", 8: "address type not supported",
    ]

    private mutating func readSOCKSReply() throws(Failure) -> Step {
        var reply = self.input
        guard let (version, code) = reply.readMultipleIntegers(as: (UInt8, UInt8).self) else { return .wait }
        guard version == 5 else { throw Self.mismatch("SOCKS5") }
        guard code == 0 else { throw Failure("it cannot reach the server (\(Self.socksErrors[code] ?? "SOCKS error \(code)"))") }
        guard let (_, type, first) = reply.readMultipleIntegers(as: (UInt8, UInt8, UInt8).self) else { return .wait }
        // What remains of the bound address: IPv4, a name whose length is `first`, or IPv6. Its port follows.
        guard let rest = [1: 3, 3: Int(first), 4: 15][type] else { throw Self.mismatch("SOCKS5") }
        return reply.readSlice(length: rest + 2) == nil ? .wait : .connected(unread: reply.slice())
    }
}
