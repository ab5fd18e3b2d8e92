import ClusterAPI
import ClusterRecords
import Logging
import Settings
import Systemd
import TunnelWire

/// The cluster settings that a server goes by.
struct AppliedSettings: Sendable {
    private(set) var revision: UInt64 = 0
    /// The last that were valid.
    private(set) var settings = SharedSettings()
    /// Why those of `revision` cannot be used, as when a newer version has written them.
    private(set) var problem: String?

    var acceptsDependentWorkers: Bool { !(self.settings.redundancy?.workers ?? true) }
    var acceptsTwoVoters: Bool { !(self.settings.redundancy?.quorum ?? true) }

    func updated(from records: Records) -> AppliedSettings {
        var next = self
        next.revision = StoredSettings.revision(in: records)
        next.problem = nil
        guard let stored = StoredSettings(in: records) else {
            next.problem = "the cluster settings are incomplete: apply them again with gotunnelctl settings apply"
            return next
        }
        do {
            next.settings = try SharedSettings(parsing: stored.text, name: "settings")
        } catch {
            next.problem = "the cluster settings are invalid for this version: \(error.lines.first ?? "")"
        }
        return next
    }

    func announce(_ logger: Logger) {
        let metadata: Logger.Metadata = ["revision": "\(self.revision)"]
        guard let problem = self.problem else {
            logger.notice("cluster settings applied", metadata: metadata)
            return
        }
        logger.error(
            "cluster settings cannot be applied: this server admits no new clients", metadata: metadata.with("reason", problem))
    }
}

extension PolicyDigest {
    init(_ settings: ServerSettings) {
        let text = SharedSettings(policyOf: settings).policyText
        func digest(_ text: String?) -> UInt64 { text.map { FNV1a.hash($0.utf8) } ?? 0 }
        self.init(
            clients: digest(text.clients?.joined(separator: "\n")), ports: digest(text.ports), allowBind: digest(text.allowBind))
    }
}
