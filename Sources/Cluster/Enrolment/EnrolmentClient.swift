import Addresses
import ClusterRecords
import FoundationEssentials
import Identity
import NIOCore
import Support
import TLSProviders
import TunnelTransport
import TunnelWire

/// The joining machine's side of enrolment.
package struct EnrolmentClient: Sendable {
    private enum Reply {
        case answer(RequestLink.Answer)
        /// No server has taken the request, and this one does not know the key.
        case unknownKey(server: Hello?)
    }

    package var uplink = Uplink()
    /// See ``RequestLink/frontTimeout``.
    package var frontTimeout = Duration.zero
    /// For a worker that the servers dial: gives the connections that they authenticate with this key. No address is dialled.
    package var dialledConnector: (@Sendable (AuthenticationKey) -> any LinkConnector)?
    private let tls: TLSContext
    private let proxy: ProxyPolicy
    private let history = DialHistory()

    /// Placeholders, one for each of the usual three servers.
    private static let dialledAttempts = [HostPort](repeating: HostPort(unchecked: .name("inbound"), port: 1), count: 3)
    /// Longer than a server waits for its leader.
    private static let responseTimeout = Duration.seconds(25)

    package init(tls: TLSContext, proxy: ProxyPolicy = .direct) {
        self.tls = tls
        self.proxy = proxy
    }

    /// The proxy through which a server was reached, if any.
    package var usedProxy: ProxyURL? { self.history.routes.compactMap(\.proxy).first }

    package func link(name: String, key: AuthenticationKey) -> RequestLink {
        var link = RequestLink(name: name, credential: .token(key), tls: self.tls)
        link.proxy = self.proxy
        link.history = self.history
        link.uplink = self.uplink
        link.frontTimeout = self.frontTimeout
        link.connector = self.dialledConnector?(key)
        return link
    }

    /// Exchanges the invitation for `credential`, a new token that the caller has already stored: with the same one the call can
    /// be repeated. Only the key derived from it is sent, and only after the server has proved that it knows the invitation.
    /// - Parameters:
    ///   - current: the token that the worker uses now. It stays valid until `completeReplacement`.
    ///   - further: addresses to try after those of the invitation.
    package func join(
        _ invitation: Invitation, name: String, credential: Token, keeping current: Token? = nil,
        as applicant: Applicant = Applicant(), further: [PeerAddress] = []
    ) async throws(EnrolmentError) -> JoinAnswer {
        var request = LinkRequest(joiningWith: AuthenticationKey(credential, for: .clientToken))
        request.body.writeWireText(current?.id ?? "")
        request.body.writeMultipleIntegers(
            applicant.nodeIP?.ipv4 ?? 0,
            UInt8(flags: applicant.waits, applicant.addresses != nil, applicant.wantsNodeNetwork, applicant.isNode))
        if let addresses = applicant.addresses?.prefix(Applicant.addressLimit) {
            request.body.writeInteger(UInt8(addresses.count))
            for address in addresses { request.body.writeBytes([UInt8(address.bytes.count)] + address.bytes) }
        }
        let link = self.link(name: name, key: invitation.key)
        let body = try await Self.send(request, over: link, to: invitation.addresses + further) {
            Self.explain(invitation, unknownTo: $0)
        }.body
        return try Self.decode(body)
    }

    /// Ends the token that `credential` replaces, by a join that `credential` itself authenticates. False if there is none.
    package func completeReplacement(
        name: String, credential: Token, addresses: [PeerAddress]
    ) async throws(EnrolmentError) -> Bool {
        let key = AuthenticationKey(credential, for: .clientToken)
        let reply: Reply = try await Self.attempt(
            LinkRequest(joiningWith: key), over: self.link(name: name, key: key), to: addresses)
        guard case .answer(let answer) = reply else {
            throw EnrolmentError(.refused, "the servers do not accept the new token of \(name): join with a new invitation")
        }
        return answer.body.readableBytes > 0
    }

    /// Revokes this worker's own credential. Throws `refused` if it is not an enrolled one, or no longer.
    package func leave(name: String, credential: Token, addresses: [PeerAddress]) async throws(EnrolmentError) {
        _ = try await self.ask(LinkRequest(.leave), name: name, credential: credential, addresses: addresses)
    }

    /// The processes that are linked under this worker's name.
    package func sessions(
        name: String, credential: Token, addresses: [PeerAddress]
    ) async throws(EnrolmentError) -> [WorkerSession] {
        try Self.decode(await self.ask(LinkRequest(.listSessions), name: name, credential: credential, addresses: addresses))
    }

    /// Has a server connect to this worker through the node network.
    /// - Parameter tag: the connection's initial sequence number, by which the worker can trace it.
    package func callBack(
        name: String, credential: Token, addresses: [PeerAddress], tag: UInt32
    ) async throws(EnrolmentError) -> CallBack {
        let request = LinkRequest(.callBack, body: ByteBuffer(integer: tag))
        return try Self.decode(await self.ask(request, name: name, credential: credential, addresses: addresses))
    }

    /// Sends a request that a worker's own token authenticates, and returns the body of the answer.
    package func ask(
        _ request: LinkRequest, name: String, credential: Token, addresses: [PeerAddress]
    ) async throws(EnrolmentError) -> ByteBuffer {
        let link: RequestLink = self.link(name: name, key: AuthenticationKey(credential, for: .clientToken))
        return try await Self.send(request, over: link, to: addresses) { _ in "the servers no longer accept the token of \(name)"
        }
        .body
    }

    package static func decode<Answer: Decodable>(_ body: ByteBuffer) throws(EnrolmentError) -> Answer {
        guard let answer = try? JSONDecoder().decode(Answer.self, from: Data(body.readableBytesView)) else {
            throw EnrolmentError(.unanswered, "the server's answer is invalid: run the same version on both machines")
        }
        return answer
    }

    /// Throws unless the server at this address knows the worker's credential.
    package func probe(name: String, credential: Token, address: PeerAddress) async throws(EnrolmentError) {
        let link = self.link(name: name, key: AuthenticationKey(credential, for: .clientToken))
        _ = try await Self.send(LinkRequest(.probe), over: link, to: [address]) { _ in
            "the server at \(address.text) does not accept the token of \(name): it is of another cluster, or the token was revoked"
        }
    }

    /// Whether a server of the invitation's cluster knows the worker's credential.
    package func isEnrolled(name: String, credential: Token, in invitation: Invitation, further: [PeerAddress]) async -> Bool {
        let link: RequestLink = self.link(name: name, key: AuthenticationKey(credential, for: .clientToken))
        let reply: Reply? = try? await Self.attempt(LinkRequest(.probe), over: link, to: invitation.addresses + further)
        guard case .answer(let answer)? = reply else { return false }
        return String(answer.server.cluster.prefix(Invitation.clusterPrefixLength)) == invitation.cluster
    }

    /// - Parameter explain: says why this server does not know the key.
    private static func send(
        _ request: LinkRequest, over link: RequestLink, to addresses: [PeerAddress], explain: (Hello?) -> String
    ) async throws(EnrolmentError) -> RequestLink.Answer {
        switch try await Self.attempt(request, over: link, to: addresses) {
        case .answer(let answer): return answer
        case .unknownKey(let server): throw EnrolmentError(.refused, explain(server))
        }
    }

    /// Tries one address after the other: a server may be down, cut off from its leader, or not yet know the key.
    private static func attempt(
        _ request: LinkRequest, over link: RequestLink, to addresses: [PeerAddress]
    ) async throws(EnrolmentError) -> Reply {
        var unanswered: String? = nil
        var unknown: Reply? = nil
        var unreachable: [String] = []
        var seen = Set<PeerAddress>()
        let dialled: [HostPort] = addresses.filter { seen.insert($0).inserted }.compactMap { HostPort.server($0.text) }
        for address in link.connector == nil ? dialled : Self.dialledAttempts {
            var link = link
            link.front = address.front
            do {
                return .answer(
                    try await link.send(request, host: "\(address.host)", port: address.port, timeout: Self.responseTimeout))
            } catch {
                let server: String = link.connector == nil ? "\(address)" : error.server?.name ?? "a controller"
                switch (error.isAuthenticated, error.error.failure) {
                case (true, .forbidden): throw EnrolmentError(.refused, error.description)
                case (true, _): unanswered = "\(server): \(error); run the command again"
                case (false, .authentication): unknown = unknown ?? Reply.unknownKey(server: error.server)
                case (false, _)
                where link.connector != nil && error.error.isConnectFailure && unanswered == nil && unknown == nil:
                    throw EnrolmentError(.unreachable, error.description)
                case (false, _): unreachable.append("\(server): \(error)")
                }
            }
        }
        if let unanswered { throw EnrolmentError(.unanswered, unanswered) }
        if let unknown { return unknown }
        throw EnrolmentError(
            .unreachable,
            "no server can be reached (\(unreachable.joined(separator: "; ")))")
    }

    /// A server tells an unauthenticated dialer nothing, so the reason comes from the invitation itself.
    private static func explain(_ invitation: Invitation, unknownTo server: Hello?) -> String {
        let name = server?.name ?? "the server"
        let reason =
            if let cluster = server?.cluster, !cluster.hasPrefix(invitation.cluster) {
                "the invitation is from another cluster than that of \(name)"
            } else if invitation.terms.expires <= .now() {
                "the invitation expired at \(invitation.terms.expires)"
            } else {
                "\(name) does not know the invitation, which was revoked or is from another cluster"
            }
        return "\(reason): get a new one with gotunnelctl invite"
    }
}

extension LinkRequest {
    init(joiningWith credential: AuthenticationKey) {
        self.init(.join)
        self.body.writeKey(credential)
    }

    /// The id of the token that a joining worker uses until its new one works.
    package var currentTokenID: String? {
        var body = self.body
        return (try? body.readKey()) == nil ? nil : try? body.readWireText("token id")
    }

    package var applicant: Applicant {
        var body: ByteBuffer = self.body
        guard (try? body.readKey()) != nil, (try? body.readWireText("token id")) != nil,
            let (nodeIP, flags) = body.readMultipleIntegers(as: (UInt32, UInt8).self)
        else { return Applicant() }
        var applicant = Applicant(nodeIP: nodeIP == 0 ? nil : IPAddress(ipv4: nodeIP), waits: flags & 1 != 0)
        applicant.wantsNodeNetwork = flags & 4 != 0
        applicant.isNode = flags & 8 != 0
        guard flags & 2 != 0, let count = body.readInteger(as: UInt8.self) else { return applicant }
        applicant.addresses = (0..<count).compactMap { _ in
            body.readLengthPrefixedSlice(as: UInt8.self).flatMap { IPAddress(packed: $0.readableBytesView) }
        }
        return applicant
    }

    /// The credential of a join; nil if the body is invalid.
    package var credential: AuthenticationKey? {
        var body = self.body
        guard let key = try? body.readKey(), Token.isID(key.tokenID) else { return nil }
        return key
    }
}
