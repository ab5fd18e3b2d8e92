import Addresses
import FoundationEssentials
import Settings
import Support

/// The secrets of a configuration that have no shape to be known by. Another machine may repeat one in an error, as a proxy may.
enum KnownSecrets {
    /// A shorter text would match all over a report, and so give itself away.
    private static let shortest: Int = 5
    /// Each costs a search of the whole report.
    private static let limit: Int = 100

    /// A secret that cannot be read was not sent anywhere either.
    static func of(_ configuration: ConfigurationCheck) -> [Secret] {
        let environment: ConfigEnvironment = configuration.environment
        let server: ServerSettings? = configuration.settings?.server
        let client: ClientSettings? = configuration.settings?.client
        var sources: [SecretSource?] = [server?.admin.password, server?.cluster?.etcd?.password]
        sources += [client?.admin.password, client?.token]
        sources += (server?.cluster?.secrets ?? []) + (server?.tokens.map(\.source) ?? [])
        var secrets: [Secret] = Self.ofProxy(try? client?.proxy.policy(in: environment))
        if let headers = try? client?.websocketHeaders.resolved(in: environment) { secrets += headers.values.values }
        secrets += sources.compactMap { try? $0?.read(in: environment) }
        return Array(secrets.filter { !$0.isStrong && $0.reveal().utf8.count >= Self.shortest }.prefix(Self.limit))
    }

    /// The password, also as HTTP's Basic scheme encodes it.
    private static func ofProxy(_ policy: ProxyPolicy?) -> [Secret] {
        switch policy {
        case .required(let url)?, .preferred(let url, _)?:
            guard let password = url.password else { return [] }
            return [password, Secret(Data("\(url.user ?? ""):\(password.reveal())".utf8).base64EncodedString())]
        default: return []
        }
    }
}
