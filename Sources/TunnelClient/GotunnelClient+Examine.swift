import Daemon
import Identity
import Settings

extension GotunnelClient {
    package var heldAddresses: [String] { self.settings.withLock { $0.listeners.map(\.address.description) } }

    /// Throws what would keep a client from starting with these settings, as far as files say it. Leaves nothing behind, so a client
    /// that runs can have its successor ask.
    package static func examine(_ settings: ClientSettings, _ configEnvironment: ConfigEnvironment) throws {
        _ = try ClientCredentials.Proof(settings, configEnvironment)
        // Once it has an id, a client needs no room on its disk.
        guard try InstallationID.load(directory: settings.stateDirectory) == nil else {
            return try StateLock.tryOpening(directory: settings.stateDirectory)
        }
        try StateFile.tryWriting(into: settings.stateDirectory)
    }

    /// The same without writing anything.
    package static func checkFiles(_ settings: ClientSettings, _ configEnvironment: ConfigEnvironment) throws {
        _ = try ClientCredentials.Proof(settings, configEnvironment)
        _ = try InstallationID.load(directory: settings.stateDirectory)
    }
}
