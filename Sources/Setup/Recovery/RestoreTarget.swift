import Addresses
import FoundationEssentials
import Provisioning
import ServerFiles
import Settings
import TunnelWire

/// The machine that a backup is restored on, and the controller that the operator wants it to become. Pure.
package struct RestoreTarget: Sendable {
    let machine: Machine
    let environment: ConfigEnvironment
    private let localAddresses: Set<IPAddress>
    package var name: String?
    package var addresses: ControllerAddresses.Options?

    /// - Parameter environment: as the service will have it.
    package init(_ machine: Machine, environment: ConfigEnvironment, localAddresses: Set<IPAddress>) {
        self.machine = machine
        self.environment = environment
        self.localAddresses = localAddresses
    }

    func hasAny(of addresses: [HostPort]) -> Bool {
        addresses.compactMap(\.address).contains(where: self.localAddresses.contains)
    }

    /// The backup as if it had been made of the controller that this machine becomes.
    func adapt(_ backup: ClusterBackup) throws -> ClusterBackup {
        let source: Installation = try backup.installation(on: self.machine)
        guard var record = source.record, let earlier = record.controller else { return try self.adaptHandWritten(backup) }
        let original = try ControllerAddresses(earlier)
        let isInPlace: Bool = self.hasAny(of: original.advertise + [original.peer])
        if self.name == nil, let (other, evidence) = self.lookalike(in: backup, isInPlace: isInPlace) {
            throw SetupError(
                .configuration,
                "this is the backup of \(backup.controller), and this machine has the \(evidence) of \(other); restore on one "
                    + "machine only, and let the others join it; if this is that one, repeat this command with --name \(other)")
        }
        let name: String = self.name ?? backup.controller
        let known: ControllerAddresses.Options? = backup.peers[name].flatMap {
            Self.options(for: $0, replacing: original, earlier)
        }
        let given: ControllerAddresses.Options? = self.addresses?.following(earlier) ?? known
        guard name != backup.controller || given != nil else { return backup }

        record.name = name
        let addresses = try ControllerAddresses(given ?? ControllerAddresses.Options(advertise: []), earlier: earlier)
        let rewrite = try ControllerRewrite(source, record: record, addresses: addresses)
        var adapted: ClusterBackup = backup.renamed(to: name)
        adapted.replace(source.configurationPath, with: rewrite.configuration)
        adapted.replace(self.machine.record(of: .server), with: rewrite.record)
        return adapted
    }

    /// A machine that is a controller already keeps its name and addresses, so it throws if others were asked for.
    func check(against controller: Controller, canUndo: Bool) throws(SetupError) {
        let present: String = controller.settings.name
        if let name, name != present {
            let remedy: String = canUndo ? "restore --undo" : "leave --force"
            throw SetupError(
                .configuration, "this machine is the controller \(present); to make it \(name), run gotunnelctl \(remedy) first")
        }
        guard let addresses else { return }
        if let earlier = controller.existing.record?.controller,
            try ControllerAddresses(addresses, earlier: earlier) == ControllerAddresses(earlier)
        {
            return
        }
        let remedy: String =
            canUndo && !controller.existing.hasClusterState
            ? "run gotunnelctl restore --undo first" : "restore without them, then run gotunnelctl readdress"
        throw SetupError(.configuration, "this machine is the controller \(present) at other addresses; \(remedy)")
    }

    /// Throws if the server could not start with these settings of a generated configuration.
    func checkListener(of settings: ServerSettings) throws(SetupError) {
        guard let address = settings.address.address, !address.isAny, !address.isLoopback, !self.hasAny(of: [settings.address])
        else {
            return
        }
        throw SetupError(
            .configuration,
            "\(settings.name) listens at \(address), which this machine does not have; add that address, or repeat this command "
                + "with --advertise ADDRESS --listen ADDRESS")
    }

    private func adaptHandWritten(_ backup: ClusterBackup) throws(SetupError) -> ClusterBackup {
        guard self.name ?? backup.controller == backup.controller, self.addresses == nil else {
            throw SetupError(
                .usage, "the configuration of \(backup.controller) was written by hand; restore it as it is, and then edit it")
        }
        return backup
    }

    /// The other controller whose place this machine seems to have taken.
    private func lookalike(in backup: ClusterBackup, isInPlace: Bool) -> (name: ServerName, evidence: String)? {
        let peers: [ServerName: KnownPeers.Addresses] = backup.peers
        let others: Set<ServerName> = Set(backup.state.voters.voters.map(\.name) + peers.keys).subtracting([backup.controller])
        if let host = Names.processName(self.machine.hostName), others.contains(host) { return (host, "name") }
        guard !isInPlace else { return nil }
        let owners: [ServerName] = others.filter { name in
            self.hasAny(of: (peers[name].map { $0.peer + $0.client } ?? []).compactMap { HostPort($0.text) })
        }
        return owners.min().map { ($0, "address") }
    }

    /// The options with which another controller was probably set up.
    private static func options(
        for other: KnownPeers.Addresses, replacing original: ControllerAddresses, _ earlier: ControllerAddresses.Options
    ) -> ControllerAddresses.Options? {
        guard let peer = other.peer.first?.text else { return nil }
        let advertised: [String] = other.client.isEmpty ? [peer] : other.client.map(\.text)
        let listen: String? = original.listen == original.peer ? peer : nil
        return ControllerAddresses.Options(advertise: advertised, peer: peer, listen: listen).following(earlier)
    }
}

extension ClusterBackup {
    /// Leaves out the files that say where the controller is among the others. The server makes them anew.
    func renamed(to name: ServerName) -> ClusterBackup {
        guard name != self.controller else { return self }
        var renamed: ClusterBackup = self
        renamed.controller = name
        renamed.files.removeAll {
            [KnownPeers.path(in: self.stateDirectory), "\(self.stateDirectory)/node-network.json"].contains($0.path)
        }
        return renamed
    }

    fileprivate mutating func replace(_ path: String, with text: String) {
        if let index = self.files.firstIndex(where: { $0.path == path }) { self.files[index].contents = Data(text.utf8) }
    }
}
