import Addresses
import Daemon
import Identity
import Settings
import StateFiles
import TunnelTransport

extension GotunnelClient {
    package var heldAddresses: [String] {
        self.settings.withLock { $0.listeners.map(\.address.description) + ($0.allowsDirectLinks ? ["\($0.listen)"] : []) }
    }

    /// Throws if the credentials or the state directory would keep a client from starting. Leaves nothing behind, so it is
    /// safe as a preflight check beside a running client.
    package static func checkStart(_ settings: ClientSettings, _ configEnvironment: ConfigEnvironment) throws {
        _ = try ClientCredentials.Proof(settings, configEnvironment)
        if StateFile.isReadOnly(settings.stateDirectory) { return }
        // Once it has an installation id, a client needs no free disk space.
        guard try InstallationID.load(directory: settings.stateDirectory) == nil else {
            try StateLock.tryOpening(directory: settings.stateDirectory)
            return
        }
        try StateFile.tryWriting(into: settings.stateDirectory)
    }

    /// For tools that reach servers as this client, and the expiry of its certificates.
    package static func credentials(
        _ settings: ClientSettings, _ configEnvironment: ConfigEnvironment
    ) throws -> (link: RequestLink, expiries: [CertificateExpiry]) {
        let proof = try ClientCredentials.Proof(settings, configEnvironment)
        proof.applyToFronts()
        return (proof.requestLink(settings), proof.expiries)
    }

    /// `checkStart` without writing anything.
    package static func checkFiles(_ settings: ClientSettings, _ configEnvironment: ConfigEnvironment) throws {
        _ = try ClientCredentials.Proof(settings, configEnvironment)
        _ = try InstallationID.load(directory: settings.stateDirectory)
    }
}

extension GotunnelClient {
    /// The addresses that a client with this state directory has learned, for the commands that dial in its place.
    package static func learnedAddresses(stateDirectory: String) -> [HostPort] {
        let learned = LearnedServersFile(directory: stateDirectory).load().learned
        return learned.sorted { $0.heard > $1.heard }.flatMap(\.announcement.addresses).withoutDuplicates()
    }

    /// The lower-cased names of the servers that were announced at each of those addresses.
    package static func learnedNames(stateDirectory: String) -> [HostPort: Set<String>] {
        var names: [HostPort: Set<String>] = [:]
        for server in LearnedServersFile(directory: stateDirectory).load().learned.flatMap(\.announcement.servers) {
            for address in server.addresses { names[address, default: []].insert(server.name) }
        }
        return names
    }
}
