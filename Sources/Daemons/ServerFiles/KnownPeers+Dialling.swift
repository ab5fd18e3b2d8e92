import Addresses
import Daemon
import Settings
import TunnelWire

extension KnownPeers {
    /// Where a server with this state directory last saw the others, for the commands that dial in its place. Nil if it has not
    /// stored that.
    package static func addresses(stateDirectory: String) -> [String: [HostPort]]? {
        guard SystemFiles().exists(KnownPeers.path(in: stateDirectory)) else { return nil }
        return KnownPeers.load(directory: stateDirectory).servers.mapValues { $0.peer.compactMap { HostPort.server($0.text) } }
    }
}
