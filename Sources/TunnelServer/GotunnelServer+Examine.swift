import Identity
import Logging
import Settings
import TunnelWire

extension GotunnelServer {
    /// Throws what would keep a server from starting with these settings, as far as files say it. Leaves nothing behind, so a server
    /// that runs can have its successor ask.
    package static func examine(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        try Self.checkFiles(settings, configEnvironment)
        // A start writes the cluster's state, and cannot be without.
        try StateFile.tryWriting(into: settings.stateDirectory)
        guard try InstallationID.load(directory: settings.stateDirectory) != nil else { return }
        try StateLock.tryOpening(directory: settings.stateDirectory)
    }

    /// The same without a word on whether the disk takes anything, which may be otherwise when the server starts.
    package static func checkFiles(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        try ServerCredentials.examine(settings, configEnvironment)
        _ = try ServerRules(settings)
        _ = try EgressListeners(settings.egress, configEnvironment)
        _ = try KubernetesSync.table(for: settings, configEnvironment, logger: Logger(label: "check"))
        var rng = SystemRandomNumberGenerator()
        // A start makes a new id where there is none: then a cluster's state that is there is another installation's.
        let id = try InstallationID.load(directory: settings.stateDirectory)
        let installation = id.flatMap { WireID(bytes: $0.bytes) } ?? WireID.random(using: &rng)
        _ = try ClusterFile(directory: settings.stateDirectory, name: settings.name, installation: installation)
            .load(mayBeRenamed: settings.cluster == nil)
        _ = try ReservationFile(directory: settings.stateDirectory).load()
    }
}
