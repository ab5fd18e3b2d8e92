import Provisioning
import Settings
import TunnelWire

/// The backup as if it had been made of the controller that this machine becomes.
struct RestoreSource {
    let backup: ClusterBackup
    /// The settings that the machine will have; nil if they need more than the backup.
    let settings: ServerSettings?

    /// A controller keeps its name and its settings, and with a state also its files.
    init(_ facts: RestoreFacts, keeping controller: Controller) throws {
        self.settings = controller.settings
        guard facts.ownState != nil else {
            self.backup = facts.backup.renamed(to: controller.settings.name)
            return
        }
        var own: ClusterBackup = try controller.backup(of: facts.latestState)
        own.time = facts.backup.time
        own.addresses = Set(own.addresses + facts.backup.addresses).sorted()
        self.backup = own
    }

    /// For a machine without a configuration.
    init(_ file: ClusterBackup, becoming target: RestoreTarget) throws {
        let adapted: ClusterBackup = try target.adapt(file)
        // The machine may have what the backup lacks. If not, the server says so.
        self.settings = try? adapted.settings(on: target.machine, in: target.environment)
        if let settings, adapted.exists(target.machine.record(of: .server)) { try target.checkListener(of: settings) }
        // A configuration without `name` takes the host name.
        self.backup = adapted.renamed(to: self.settings?.name ?? adapted.controller)
    }

    /// Returns where the controllers were dialled. The one that made the file is among them, whoever takes its name.
    func controllers(besides file: ClusterBackup, isFileLater: Bool, on target: RestoreTarget) -> [ServerName: [PeerAddress]] {
        func addresses(in backup: ClusterBackup) -> [ServerName: [PeerAddress]] {
            backup.peers.mapValues { $0.peer + $0.former.reversed() }
        }
        var all: [ServerName: [PeerAddress]] = addresses(in: self.backup)
        if isFileLater { all.merge(addresses(in: file)) { _, later in later } }
        // Without its address, that controller is noticed only if it dials this one.
        if let address = (try? file.settings(on: target.machine, in: target.environment))?.cluster?.advertise {
            all[file.controller] = ([address.peerAddress] + (all[file.controller] ?? [])).distinct
        }
        return all
    }
}
