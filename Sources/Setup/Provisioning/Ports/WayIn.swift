import AdminModel
import Support

/// The ways by which an operator may be logged in to a worker through its client. Pure.
///
/// The login itself cannot be recognised: sudo drops SSH_CONNECTION, and tmux outlives it.
package struct WayIn: Sendable {
    /// What a command stops.
    package enum Cut: Equatable, Sendable {
        case client, nodeNetwork
        case exposure(String)
    }

    /// The exposures that lead to SSH or have a connection now.
    private let exposures: [String]
    private let nodeAddress: String?

    package init(exposures: [ExposureStatus], streams: [StreamRow], nodeAddress: String?) {
        let inUse = Set(streams.filter { $0.kind == .exposure }.map(\.target))
        self.exposures = exposures.filter { $0.name == "ssh" || $0.target.hasSuffix(":22") || inUse.contains($0.name) }.map(
            \.name)
        self.nodeAddress = nodeAddress
    }

    /// Nil if no way in is affected.
    package func warning(cutting cut: Cut) -> String? {
        let exposures: [String] = self.exposures.filter { cut == .client || cut == .exposure($0) }
        var ways: [String] = exposures.map { "the exposure \($0)" }
        if cut == .client || cut == .nodeNetwork, let nodeAddress { ways.append("the node address \(nodeAddress)") }
        guard !ways.isEmpty else { return nil }
        return "This ends access to this machine through \(PrintableText.list(ways, limit: 5)). "
            + "If you are logged in that way, you need another way to get back in."
    }
}
