import Identity
import Settings
import StateFiles

extension CertificateTrust {
    /// Trusts the CAs in `file`, restricted by the configured rules.
    /// - Parameter own: this process's certificate, if one is configured.
    package init(_ file: StateFile, rules: CertificateRules, own: ServerCertificate?) throws {
        let rules = Rules(
            clusters: rules.clusters, deniedNames: rules.deniedNames,
            deniedSerials: Set(rules.deniedSerials.map(\.description)))
        try self.init(pem: file.text, place: file.path, rules: rules, ownCluster: own?.identity?.cluster)
    }
}
