import NIOCore
import Support
import TLSAPI
import TunnelWire

/// Describes connection errors for operators; the libraries' own descriptions are meant for developers.
enum LinkError {
    static func text(_ error: any Error) -> String {
        switch error {
        case let error as IOError: error.localizedText
        case ChannelError.eof, ChannelError.inputClosed: "connection closed by the other end"
        case ChannelError.alreadyClosed, ChannelError.ioOnClosedChannel: "the connection was closed"
        case let error as TLSError where error.kind == .record: "TLS error: \(PrintableText.clean(error.description, limit: 120))"
        case let error as HandshakeError: error.description
        default: PrintableText.clean(String(describing: error), limit: 120)
        }
    }

    /// Whether the other end rejected our certificate with a TLS alert.
    static func refusesCertificate(_ error: any Error) -> Bool { (error as? TLSError)?.isCertificateAlert ?? false }
}
