import Identity
import NIOCore
import TunnelWire

/// What precedes TLS on a connection that a server has made to a worker. Sans-IO; docs/development/protocol.md has the messages.
///
/// This handshake only keeps strangers from getting a client's HELLO and PROOF. The link's own handshake follows, with the usual
/// roles.
///
/// The proofs are padded to more than a full-sized packet in each direction. A path MTU black hole then fails this handshake, which
/// the server can repeat with smaller packets, and not the link.
struct DialledWorkerHandshake {
    enum Event: Equatable {
        case send([UInt8])
        /// Both ends know a key. The connection is now a spare.
        case authenticated(server: ServerName)
        /// The next byte belongs to the link.
        case activated
    }

    enum Failure: Error, Equatable {
        case malformed(String)
        case authentication(String)
    }

    private enum State {
        // At the worker.
        case awaitingOffer
        case awaitingProofs(ServerName, context: String)
        case awaitingReceipt(ServerName)
        case idle
        case awaitingConfirmation
        // At the server.
        case awaitingChallenge(ServerName)
        case awaitingProof(ServerName, context: String)
        /// A worker before version 0.7.0 sends no padding.
        case awaitingActivation(paddingLeft: Int)

        case finished
    }

    /// No TLS record begins like it.
    static let signature: [UInt8] = Array("gotunnel-reverse/1".utf8)
    private static let activation: UInt8 = 1
    private static let tagLength: Int = 16
    private static let keyLimit: Int = 16
    /// A count above `keyLimit` also asks the worker to pad its proof.
    private static let paddedTagCount: Int = 96
    private static let paddingLength: Int = paddedTagCount * tagLength
    /// The padding's bytes, and the server's receipt for them.
    private static let filler: UInt8 = 0

    private var state: State
    private var input = ByteBuffer()
    private let nonce: [UInt8]

    /// - Parameter server: the name of this end; nil at the worker.
    init(server: ServerName?, nonce: [UInt8]) {
        self.state = server.map(State.awaitingChallenge) ?? .awaitingOffer
        self.nonce = nonce
    }

    /// The server's first message; nil at the worker.
    var offer: [UInt8]? {
        guard case .awaitingChallenge(let name) = self.state else { return nil }
        return Self.signature + self.nonce + [UInt8(name.utf8.count)] + Array(name.utf8)
    }

    /// What it means if the other end closes the connection now.
    var meaningOfClose: String {
        switch self.state {
        case .awaitingChallenge: "the other end closed the connection, and may not be a gotunnel worker"
        case .awaitingProof: "the machine there has neither this worker's token nor its invitation"
        default: "the connection was closed"
        }
    }

    /// At the worker, for a spare. Returns what to send.
    mutating func activate() -> [UInt8] {
        self.state = .awaitingConfirmation
        return [Self.activation]
    }

    mutating func receive(_ bytes: ByteBuffer, keys: [AuthenticationKey]) throws(Failure) -> [Event] {
        self.input.writeImmutableBuffer(bytes)
        var events: [Event] = []
        while self.input.readableBytes > 0, let more = try self.next(Array(keys.prefix(Self.keyLimit))) { events += more }
        return events
    }

    /// Nil if the next message is incomplete.
    private mutating func next(_ keys: [AuthenticationKey]) throws(Failure) -> [Event]? {
        switch self.state {
        case .awaitingOffer: return try self.readOffer()
        case .awaitingChallenge(let name):
            guard let challenge = self.input.readBytes(length: self.nonce.count) else { return nil }
            let context: String = Self.context(name, self.nonce + challenge)
            self.state = .awaitingProof(name, context: context)
            let tags: [UInt8] = keys.flatMap { $0.tag(for: "server \(context)") }
            return [.send([UInt8(Self.paddedTagCount)] + tags + Self.padding(Self.paddingLength - tags.count))]
        case .awaitingProofs(let name, let context): return try self.readProofs(of: name, context: context, keys)
        case .awaitingProof(let name, let context):
            guard let tag = self.input.readBytes(length: Self.tagLength) else { return nil }
            guard keys.contains(where: { $0.isValid(tag: tag, for: "worker \(context)") }) else {
                throw Failure.authentication(self.meaningOfClose)
            }
            self.state = .awaitingActivation(paddingLeft: Self.paddingLength)
            return [.authenticated(server: name)]
        case .awaitingActivation(let left) where left > 0 && self.input.readableBytesView.first == Self.filler:
            let count: Int = self.input.readableBytesView.prefix(left).prefix { $0 == Self.filler }.count
            self.input.moveReaderIndex(forwardBy: count)
            self.state = .awaitingActivation(paddingLeft: left - count)
            return count == left ? [.send([Self.filler])] : []
        case .awaitingReceipt(let name) where self.input.readInteger() == Self.filler:
            self.state = .idle
            return [.authenticated(server: name)]
        case .awaitingActivation where self.input.readInteger() == Self.activation:
            self.state = .finished
            return [.send([Self.activation]), .activated]
        case .awaitingConfirmation where self.input.readInteger() == Self.activation:
            self.state = .finished
            return [.activated]
        default: throw Failure.malformed("unexpected data on a spare connection")
        }
    }

    private mutating func readOffer() throws(Failure) -> [Event]? {
        guard zip(self.input.readableBytesView, Self.signature).allSatisfy(==) else {
            throw Failure.malformed("neither TLS nor a gotunnel server")
        }
        var rest: ByteBuffer = self.input
        guard let head = rest.readBytes(length: Self.signature.count + self.nonce.count),
            let name = rest.readLengthPrefixedSlice(as: UInt8.self).map(String.init(buffer:))
        else { return nil }
        guard WireName.isValid(name) else { throw Failure.malformed("the server's name is invalid") }
        self.input = rest
        self.state = .awaitingProofs(name, context: Self.context(name, Array(head.suffix(self.nonce.count)) + self.nonce))
        return [.send(self.nonce)]
    }

    private mutating func readProofs(
        of name: ServerName, context: String, _ keys: [AuthenticationKey]
    ) throws(Failure) -> [Event]? {
        var rest: ByteBuffer = self.input
        guard let count = rest.readInteger(as: UInt8.self), rest.readableBytes >= Int(count) * Self.tagLength else { return nil }
        let tags: [[UInt8]] = (0..<count).compactMap { _ in rest.readBytes(length: Self.tagLength) }
        let proved: AuthenticationKey? = keys.first { key in
            tags.prefix(Self.keyLimit).contains { key.isValid(tag: $0, for: "server \(context)") }
        }
        guard let proved else { throw Failure.authentication("\(name) has dialled for another worker or token") }
        self.input = rest
        let proof: [UInt8] = proved.tag(for: "worker \(context)")
        guard count > Self.keyLimit else {
            self.state = .idle
            return [.send(proof), .authenticated(server: name)]
        }
        self.state = .awaitingReceipt(name)
        return [.send(proof + Self.padding(Self.paddingLength))]
    }

    private static func padding(_ length: Int) -> [UInt8] { [UInt8](repeating: Self.filler, count: length) }

    private static func context(_ server: ServerName, _ nonces: [UInt8]) -> String {
        "reverse \(server) \(nonces.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined())"
    }
}
