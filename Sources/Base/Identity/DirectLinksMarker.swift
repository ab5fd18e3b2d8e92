import Glibc

/// `enable-direct-links` in the state directory. `gotunnelctl init` writes it when it sets up the node network, and the server
/// removes it once the cluster has stored that default. A cluster that was only upgraded has none.
package struct DirectLinksMarker: Sendable {
    package static let contents: String = "gotunnelctl init makes direct links between workers the default of this cluster.\n"

    package let path: String

    package init(directory: String) { self.path = "\(directory)/enable-direct-links" }

    package var exists: Bool { StateFile.exists(self.path) }

    package func remove() { unlink(self.path) }
}
