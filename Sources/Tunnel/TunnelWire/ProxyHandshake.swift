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
    private var parser = HTTPHead.Parser(limit: Self.longestResponse, syntax: .lenient)
    /// The status of the HTTP response whose header fields are awaited.
    private var status: Int?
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
        while let (status, head) = try self.readHead() {
            if status >= 400 { throw self.authenticationFailure(status, head) }
            if status >= 200 { return .connected(unread: self.input.slice()) }
            // An interim response; the final one follows. Read bytes stay in `input`, so its index counts all responses.
            self.parser = HTTPHead.Parser(limit: Self.longestResponse - self.input.readerIndex, syntax: .lenient)
            self.status = nil
        }
        return .wait
    }

    /// Judges the start line at once, because another protocol's greeting is followed by no empty line.
    private mutating func readHead() throws(Failure) -> (status: Int, head: HTTPHead)? {
        do {
            guard let line = try self.parser.startLine(in: self.input) else { return nil }
            let status: Int = try self.status ?? Self.status(in: line)
            self.status = status
            return try self.parser.read(from: &self.input).map { (status, $0) }
        } catch let failure as Failure {
            throw failure
        } catch {
            throw Failure("its response is too long")
        }
    }

    private func authenticationFailure(_ status: Int, _ head: HTTPHead) -> Failure {
        let challenges: [Substring] = head.values("proxy-authenticate").flatMap { $0.split(separator: ",") }
        let schemes: [Substring] = challenges.compactMap { $0.split(separator: " ").first }
        guard schemes.isEmpty || schemes.contains("basic") else {
            let offered = ["NTLM", "Negotiate"].filter { schemes.contains($0.lowercased()[...]) }.joined(separator: " and ")
            guard !offered.isEmpty else { return Failure("it does not offer Basic authentication; enable that on the proxy") }
            return Failure(
                "it offers only \(offered) authentication; run a local relay such as cntlm or px, and use that as the proxy")
        }
        return self.hasSentBasicCredentials ? .passwordRefused("authentication failed (HTTP \(status))") : Self.credentialsMissing
    }

    /// Throws for a failure, unless it is one of authentication, which the header fields explain.
    private static func status(in line: String) throws(Failure) -> Int {
        guard let status = HTTPHead.statusCode(in: line) else { throw Self.mismatch("HTTP") }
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
