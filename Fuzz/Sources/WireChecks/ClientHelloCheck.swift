import NIOCore
import TunnelWire

/// Reads the first bytes of a connection as a server does.
package enum ClientHelloCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        guard let hello = ClientHello(peeking: ByteBuffer(bytes: input)) else {
            return input.count < ClientHello.maximumLength ? nil : "no decision after \(input.count) bytes"
        }
        if let early = ClientHello(peeking: ByteBuffer(bytes: input.prefix(input.count / 2))), early != hello {
            return "later bytes changed the decision from \(early) to \(hello)"
        }
        guard let hint = hello.hint, LinkHint(protocolName: hint.protocolName) != hint else { return nil }
        return "a hint changed when it was encoded and decoded: \(hint)"
    }
}
