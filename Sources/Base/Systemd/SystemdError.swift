import Glibc

/// An error from systemd or libsystemd.
package enum SystemdError: Error, Equatable, CustomStringConvertible {
    /// A call of libsystemd failed. `code` is the `errno` value, positive.
    case failed(call: String, code: CInt)
    /// A name that systemd rejects for stored descriptors (sd_notify(3), FDNAME=).
    case unusableName(String)

    package var description: String {
        switch self {
        case .failed(let call, let code):
            let reason = String(cString: strerror(code))
            let advice = Self.advice(code).map { ". \($0)" } ?? ""
            return "\(call) failed: \(reason) (errno \(code))\(advice)"
        case .unusableName(let name):
            return "'\(OneLine.clean(name))' cannot name stored file descriptors: use 1 to 255 printable ASCII characters, no ':'"
        }
    }

    private static func advice(_ code: CInt) -> String? {
        switch code {
        case ENOENT, ECONNREFUSED: "The socket that $NOTIFY_SOCKET names does not exist: is it visible in this mount namespace?"
        case ETIMEDOUT: "systemd did not answer in time"
        case ETOOMANYREFS: "More file descriptors are in flight than LimitNOFILE= allows: raise it in the unit"
        default: nil
        }
    }
}

/// The result of a call in libsystemd's convention: negative is an `errno`, zero is "nothing to do", positive is done.
///
/// - Returns: whether something was done.
func checked(_ call: String, _ result: CInt) throws(SystemdError) -> Bool {
    guard result >= 0 else { throw .failed(call: call, code: -result) }
    return result > 0
}
