import Identity
import Settings

extension CertificateTrust {
    /// The authorities in `file`, narrowed by the configuration.
    /// - Parameter own: the certificate that this process shows, if the configuration names one.
    package init(_ file: StateFile, rules: CertificateRules, own: ServerCertificate?) throws {
        let rules = Rules(
            clusters: rules.clusters, deniedNames: rules.deniedNames,
            deniedSerials: Set(rules.deniedSerials.map(\.description)))
        try self.init(pem: file.text, place: file.path, rules: rules, ownCluster: own?.identity?.cluster)
    }
}
