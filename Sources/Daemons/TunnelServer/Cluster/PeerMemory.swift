import ClusterAPI
import ClusterRuntime
import Daemon
import Logging
import ServerFiles
import Settings
import StateFiles
import Synchronization
import TunnelWire

/// Keeps `KnownPeers` current and on disk, and has the control plane dial them. A server then finds its cluster when all of its
/// configured peers are gone, or when it has a new address, at which no peer looks for it.
final class PeerMemory: Sendable {
    private let engine: ClusterService
    private let directory: ClusterDirectory
    private let settings: Live<ServerSettings>
    private let store: RecordStore
    private let writer: StateWriter
    /// A handoff causes updates before the engine has started, and the engine would miss a link that was dialled then.
    private let isDialling: Atomic<Bool> = Atomic(false)

    init(
        engine: ClusterService, directory: ClusterDirectory, settings: Live<ServerSettings>, store: RecordStore,
        stored: KnownPeers, logger: Logger
    ) {
        self.engine = engine
        self.directory = directory
        self.settings = settings
        self.store = store
        directory.knownPeers = stored
        self.writer = StateWriter("the peers' addresses", logger: logger) {
            try directory.knownPeers.save(directory: settings.current.stateDirectory)
        }
    }

    /// Called on the control plane's event loop.
    func serversChanged() {
        var known = self.directory.knownPeers
        let voters = self.directory.leadership.flatMap { $0.cluster == nil ? nil : $0.voters.voters.map(\.name) }
        known.update(members: self.directory.otherServers.map(\.member), advertised: self.directory.advertised, voters: voters)
        guard known != self.directory.knownPeers else { return }
        self.directory.knownPeers = known
        self.writer.schedule()
        if self.isDialling.load(ordering: .acquiring) { self.dial(self.settings.current) }
    }

    /// Called on the control plane's event loop, once the store has the changes.
    func recordsChanged(_ changes: RecordChanges) {
        let concernsPeers: Bool = changes.keys.contains { $0.hasPrefix(FormerController.key("")) }
        if concernsPeers, self.isDialling.load(ordering: .acquiring) { self.dial(self.settings.current) }
    }

    /// Must not be called before the engine has started.
    func dial(_ settings: ServerSettings) {
        self.isDialling.store(true, ordering: .releasing)
        self.engine.dial(self.addresses(settings))
    }

    /// Where this server looks for the others.
    func addresses(_ settings: ServerSettings) -> [PeerAddress] {
        guard settings.cluster != nil else { return [] }
        let former: [FormerController] = Array(self.store.records.formerControllers.values)
        let addresses: [PeerAddress] = self.directory.knownPeers.dialled(configured: settings.otherPeers, without: former)
        return addresses.filter { !settings.clusterAddresses.contains($0) }.distinct
    }

    func close(within limit: Double?) async { await self.writer.close(within: limit) }
}
