import Glibc
import NIOCore
import NIOHTTP1
import NIOHTTP2
import NIOPosix
import NIOSSL
import Support

/// A workload error in one line, with a hint where there is one.
package struct WorkloadError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Short, printable reasons for connection failures.
enum FailureText {
    static let closedEarly = "closed prematurely"

    static func of(_ error: any Error) -> String {
        switch error {
        case let error as IOError: self.of(errno: error.errnoCode)
        case let error as NIOConnectionError:
            error.connectionErrors.first.map { self.of($0.error) } ?? "cannot resolve \(error.host)"
        case ChannelError.connectTimeout: self.of(errno: ETIMEDOUT)
        case NIOSSLError.uncleanShutdown, HTTPParserError.invalidEOFState, ChannelError.eof: self.closedEarly
        case is NIOHTTP2Errors.StreamClosed: "stream \(self.closedEarly)"
        default: PrintableText.clean(String(describing: error), limit: 120)
        }
    }

    private static func of(errno code: CInt) -> String {
        switch code {
        case ECONNREFUSED: "connection refused"
        case ECONNRESET, EPIPE, ECONNABORTED: "connection reset"
        case ETIMEDOUT: "connection timed out"
        default: String(cString: strerror(code)).lowercased()
        }
    }
}
