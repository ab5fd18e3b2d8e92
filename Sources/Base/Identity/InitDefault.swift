import StateFiles

/// What `gotunnelctl init` turns on when it sets up the node network. It opens ports, so an upgrade alone does not.
package enum InitDefault: String, Sendable, CaseIterable {
    case directLinks = "direct-links"
    case podPorts = "pod-ports"

    /// The key under `kubernetes` in the cluster settings, which overrides it.
    package var key: String { self.rawValue.replacing("-", with: "_") }

    /// `init` writes this file, and the server removes it once the cluster has stored the default.
    package func marker(in stateDirectory: String) -> String { "\(stateDirectory)/enable-\(self.rawValue)" }

    package func isMarked(in stateDirectory: String) -> Bool { StateFile.exists(self.marker(in: stateDirectory)) }

    package var markerContents: String { "gotunnelctl init makes \(self.key): true the default of this cluster.\n" }
}
