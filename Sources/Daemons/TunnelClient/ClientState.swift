import Daemon
import Identity
import Logging
import StateFiles
import TunnelWire

/// What a client keeps across restarts: nothing if its state directory is on a read-only file system, as in a container.
struct ClientState: Sendable {
    let installation: WireID
    /// Nil in memory.
    let servers: LearnedServersWriter?
    /// Nil in memory.
    let names: LinkedNamesFile?
    private let lock: StateLock?

    var isInMemory: Bool { self.lock == nil }

    /// - Parameter instance: serves as the installation id in memory, because a live upgrade preserves it.
    init(directory: String, instance: WireID, logger: Logger) throws {
        // An id that is stored there is not used either: without the lock, all containers of one image would share it.
        if StateFile.isReadOnly(directory) {
            self.installation = instance
            self.servers = nil
            self.names = nil
            self.lock = nil
            logger.notice(
                "state_dir is on a read-only file system: state is kept in memory, and each start is a new installation",
                metadata: ["state_dir": "\(directory)"])
            return
        }
        guard let lock = try StateLock.acquire(directory: directory) else {
            throw StartupError(
                "client.state_dir: another process uses \(directory); stop it, or give each its own state_dir", .temporary)
        }
        var rng = SystemRandomNumberGenerator()
        let id = try InstallationID.loadOrCreate(directory: directory, using: &rng) {
            logger.warning("installation-id was damaged and is rebuilt", metadata: ["reason": "\($0)"])
        }
        self.installation = WireID(bytes: id.bytes) ?? instance
        self.servers = LearnedServersWriter(LearnedServersFile(directory: directory), logger: logger)
        self.names = LinkedNamesFile(directory: directory, logger: logger)
        self.lock = lock
    }
}
