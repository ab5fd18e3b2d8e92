import NIOCore

/// How a client has proved its name. Its server tells the others, so that each can decide by what it knows itself.
package enum ClientCredential: Hashable, Sendable {
    /// The token of an enrolled worker.
    case enrolled(tokenID: String)
    /// A certificate, or a token that lists exactly this name.
    case named
    /// A token for a pattern of names.
    case pattern
    /// A token for any name.
    case shared

    package static func write(_ credential: ClientCredential?, into buffer: inout ByteBuffer) {
        switch credential {
        case nil: buffer.writeInteger(UInt8(0))
        case .enrolled(let tokenID):
            buffer.writeInteger(UInt8(1))
            buffer.writeWireText(tokenID)
        case .named: buffer.writeInteger(UInt8(2))
        case .pattern: buffer.writeInteger(UInt8(3))
        case .shared: buffer.writeInteger(UInt8(4))
        }
    }

    /// Nil for an unknown or missing credential.
    package static func read(from buffer: inout ByteBuffer) -> ClientCredential? {
        switch buffer.readInteger(as: UInt8.self) {
        case 1: (try? buffer.readWireText("token id")).map { .enrolled(tokenID: $0) }
        case 2: .named
        case 3: .pattern
        case 4: .shared
        default: nil
        }
    }
}
