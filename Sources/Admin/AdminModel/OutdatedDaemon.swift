import Support

/// A running daemon is too old for what this program has asked of it.
package struct OutdatedDaemon: Error, Equatable, CustomStringConvertible {
    /// Names the machine and the step.
    package let description: String

    init(_ text: String) { self.description = PrintableText.clean(text, limit: 400) }
}

extension DaemonStatus {
    /// Throws for a daemon of 0.8.0, which runs until the installed package is upgraded to, and does not say.
    package func nodeNetwork() throws -> NodeNetworkStatus {
        let (name, version, network): (String, String, NodeNetworkStatus?) =
            switch self {
            case .server(let status): (status.name, status.version, status.nodeNetwork)
            case .client(let status): (status.name, status.version, status.nodeNetwork)
            }
        guard let network else { throw OutdatedDaemon("\(name) still runs \(version): run gotunnelctl upgrade there first") }
        return network
    }
}
