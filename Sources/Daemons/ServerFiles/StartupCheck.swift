import ClusterEtcd
import ClusterRuntime
import Identity
import Settings
import StateFiles
import TunnelWire

/// Finds what would prevent a start, without starting. Changes nothing, so it can run beside a running server.
package enum StartupCheck {
    /// `files`, and whether the state directory is writable.
    package static func start(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        try Self.files(settings, configEnvironment)
        // The new process could neither vote nor store anything.
        try StateFile.tryWriting(into: settings.stateDirectory)
        guard try InstallationID.load(directory: settings.stateDirectory) != nil else { return }
        try StateLock.tryOpening(directory: settings.stateDirectory)
    }

    /// Reads every secret, certificate and state file that the settings name.
    package static func files(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        try ServerCredentials.validate(settings, configEnvironment)
        _ = try settings.egressTLS(in: configEnvironment)
        if try settings.kubernetesWatcher(in: configEnvironment) != nil {
            _ = try TunnelledNodesFile(directory: settings.stateDirectory).load()
        }
        _ = try EtcdAccess.load(settings.cluster, in: configEnvironment)
        var rng = SystemRandomNumberGenerator()
        // Without an id a start makes a new one, and an existing cluster state then belongs to another installation.
        let id =
            try InstallationID.isDamaged(directory: settings.stateDirectory)
            ? ClusterFile.installation(in: settings.stateDirectory)
            : InstallationID.load(directory: settings.stateDirectory)?.bytes
        let installation = id.flatMap { WireID(bytes: $0) } ?? WireID.random(using: &rng)
        _ = try ClusterFile(directory: settings.stateDirectory, name: settings.name, installation: installation)
            .load(mayBeRenamed: settings.cluster == nil)
        _ = try PeerKey.load(directory: settings.stateDirectory)
        _ = try ReservationFile(directory: settings.stateDirectory).load()
    }
}
