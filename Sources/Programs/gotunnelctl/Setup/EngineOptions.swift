import ArgumentParser
import Provisioning
import Settings

/// The options of `gotunnelctl init` that choose the cluster's engine.
struct EngineOptions: ParsableArguments {
    static let etcdWarning = """
        Warning: every controller gets these etcd credentials. A certificate for Kubernetes' own etcd can read and change every \
        Secret of the cluster. Use a separate etcd, or a user whose role is limited to the prefix: see \
        /usr/share/doc/gotunnel/docs/tasks/etcd.md.
        """

    @Option(help: "What elects the leader and stores ports and workers; by default embedded, which needs nothing else.")
    var engine: ClusterSettings.Engine?

    @Option(help: ArgumentHelp("The client URLs of etcd, separated by commas.", valueName: "urls"))
    var etcdEndpoints: String?

    @Option(help: ArgumentHelp("The CA of etcd's certificates.", valueName: "file"), completion: .file())
    var etcdCa: String?

    @Option(help: ArgumentHelp("The client certificate.", valueName: "file"), completion: .file())
    var etcdCertificate: String?

    @Option(help: ArgumentHelp("Its private key.", valueName: "file"), completion: .file())
    var etcdKey: String?

    @Option(help: ArgumentHelp("The prefix of this cluster's keys; by default /gotunnel/.", valueName: "prefix"))
    var etcdPrefix: String?

    @Option(help: ArgumentHelp("The user, if etcd has authentication enabled.", valueName: "name"))
    var etcdUser: String?

    @Option(help: ArgumentHelp("The user's password.", valueName: "file"), completion: .file())
    var etcdPasswordFile: String?

    /// Nil unless `--engine etcd` is given.
    func etcd(over existing: Installation) throws -> EtcdProfile? {
        guard engine == .etcd else {
            let given = [etcdEndpoints, etcdCa, etcdCertificate, etcdKey, etcdPrefix, etcdUser, etcdPasswordFile]
            guard given.allSatisfy({ $0 == nil }) else { throw SetupError(.usage, "the --etcd options need --engine etcd") }
            guard engine == nil || existing.record?.etcd == nil else {
                throw SetupError(
                    .configuration,
                    "this controller was set up with etcd; run gotunnelctl cluster migrate embedded, "
                        + "then write engine: embedded in \(existing.configurationPath)")
            }
            return nil
        }
        guard (etcdCertificate == nil) == (etcdKey == nil) else {
            throw SetupError(.usage, "--etcd-certificate and --etcd-key go together")
        }
        guard (etcdUser == nil) == (etcdPasswordFile == nil) else {
            throw SetupError(.usage, "--etcd-user and --etcd-password-file go together")
        }
        let settings = EtcdSettings(
            endpoints: try endpoints(), ca: etcdCa, certificate: etcdCertificate, key: etcdKey, prefix: try prefix(),
            user: etcdUser, password: etcdPasswordFile.map { .file($0) })
        do { return try EtcdProfile(settings, in: .current(environment: [:])) } catch { throw SetupError(.usage, "\(error)") }
    }

    private func endpoints() throws -> [String] {
        var endpoints: [String] = []
        for text in etcdEndpoints?.split(whereSeparator: { $0 == "," || $0 == " " }) ?? [] {
            let endpoint: String = try Rule.etcdEndpoint.read(String(text), of: "--etcd-endpoints")
            if !endpoints.contains(endpoint) { endpoints.append(endpoint) }
        }
        guard !endpoints.isEmpty else { throw SetupError(.usage, "--engine etcd needs --etcd-endpoints https://HOST:2379,…") }
        return endpoints
    }

    private func prefix() throws(SetupError) -> String {
        let prefix = etcdPrefix ?? EtcdSettings.defaultPrefix
        guard EtcdSettings.isValid(prefix: prefix) else {
            throw SetupError(.usage, "--etcd-prefix must end with a slash, like \(EtcdSettings.defaultPrefix)")
        }
        return prefix
    }
}

extension ClusterSettings.Engine: ExpressibleByArgument {}
