/// Why a server neither leads nor votes.
package enum Suspension: Equatable, Sendable, CustomStringConvertible {
    /// The server was just restored, and waits so that any controllers that still run can dial it.
    case listening
    /// Another part of its cluster runs. The text is for the operator.
    case split(String)
    case removed

    package var description: String {
        switch self {
        case .listening: "this controller was restored, and listens for others of its cluster"
        case .split(let explanation): explanation
        case .removed: "this controller was removed from its cluster; run gotunnelctl leave"
        }
    }
}
