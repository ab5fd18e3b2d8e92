import Addresses
import Foundation
import Settings
import Support
import Yams

/// The current context of a kubeconfig file, with the files that it names read.
package struct Kubeconfig: Sendable, Equatable {
    package struct Invalid: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    package var server: HostPort
    /// What precedes the API's paths in the server's URL; usually empty.
    package var pathPrefix: String
    /// The name that the apiserver's certificate must have, if not that of `server`.
    package var serverName: String?
    /// PEM. Nil for the system's trust store.
    package var authority: [UInt8]?
    /// PEM.
    package var certificate: [UInt8]?
    var key: Secret?
    package var token: Secret?

    private static let largestFile = 1 << 20

    static func load(path: String, files: any FileAccess, isUsable: (Kubeconfig) -> Bool) throws(Invalid) -> Kubeconfig {
        let reader = Reader(path: path, files: files)
        let text = Data(try reader.read(path: path))
        // The parser's own message quotes the line, which may hold a key.
        guard let document = try? YAMLDecoder().decode(Document.self, from: text) else {
            throw reader.invalid("it is not a kubeconfig", "compare it with the output of kubectl config view")
        }
        let (cluster, user) = try reader.currentContext(of: document)
        guard let (server, prefix) = cluster.server.flatMap(Self.parse(url:)) else {
            throw reader.invalid("server is not an https URL", "write server: https://127.0.0.1:6443")
        }
        guard cluster.skipsVerification != true else {
            throw reader.invalid("insecure-skip-tls-verify is not supported", "write certificate-authority and tls-server-name")
        }
        let token = try reader.contents(data: nil, file: user.tokenFile) ?? user.token.map { Array($0.utf8) }
        let config = Kubeconfig(
            server: server, pathPrefix: prefix, serverName: cluster.serverName,
            authority: try reader.contents(data: cluster.authorityData, file: cluster.authority),
            certificate: try reader.contents(data: user.certificateData, file: user.certificate),
            key: try reader.contents(data: user.keyData, file: user.key).map(Self.secret), token: token.map(Self.secret))
        guard config.token != nil || config.certificate != nil && config.key != nil else {
            throw reader.invalid(
                "its user has no usable credentials",
                "give it a token, or a client certificate and key (no exec plugin)")
        }
        guard isUsable(config) else {
            throw reader.invalid("its certificates or key cannot be used", "check that they are PEM and belong together")
        }
        return config
    }

    /// The server of the first cluster in a kubeconfig's text.
    static func firstServer(in text: String) -> HostPort? {
        (try? YAMLDecoder().decode(Document.self, from: text))?.clusters?.first?.cluster?.server.flatMap(Self.parse(url:))?.0
    }

    private static func parse(url: String) -> (HostPort, pathPrefix: String)? {
        guard url.hasPrefix("https://") else { return nil }
        let rest = url.dropFirst("https://".count)
        let authority = String(rest.prefix { $0 != "/" })
        let path = rest.dropFirst(authority.count)
        return (HostPort(authority) ?? HostPort(authority + ":443")).map {
            ($0, String(path.hasSuffix("/") ? path.dropLast() : path))
        }
    }

    private static func secret(_ bytes: [UInt8]) -> Secret {
        Secret(String(decoding: bytes, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines))
    }

    private struct Reader {
        let path: String
        let files: any FileAccess

        func invalid(_ problem: String, _ fix: String) -> Invalid { Invalid(description: "\(self.path): \(problem); \(fix)") }

        func read(path: String) throws(Invalid) -> [UInt8] {
            do { return try self.files.read(path, limit: Kubeconfig.largestFile).bytes } catch {
                throw self.invalid("cannot read \(path): \(error)", "check the path and its permissions")
            }
        }

        /// Inline data takes precedence over a file, whose path is relative to the kubeconfig's directory, as with kubectl.
        func contents(data: String?, file: String?) throws(Invalid) -> [UInt8]? {
            if let data, !data.isEmpty {
                guard let bytes = Data(base64Encoded: data.filter { !$0.isWhitespace }) else {
                    throw self.invalid("a *-data key is not valid base64", "regenerate the file")
                }
                return Array(bytes)
            }
            guard let file, !file.isEmpty else { return nil }
            let directory = self.path.lastIndex(of: "/").map { self.path[...$0] } ?? ""
            return try self.read(path: file.hasPrefix("/") ? file : directory + file)
        }

        func currentContext(of document: Document) throws(Invalid) -> (Cluster, User) {
            let contexts = document.contexts ?? []
            let name = document.currentContext.flatMap { $0.isEmpty ? nil : $0 } ?? (contexts.count == 1 ? contexts[0].name : nil)
            guard let context = contexts.first(where: { $0.name == name })?.context,
                let cluster = document.clusters?.first(where: { $0.name == context.cluster })?.cluster,
                let user = document.users?.first(where: { $0.name == context.user })?.user
            else { throw self.invalid("current-context names no cluster and user", "run kubectl config use-context on it") }
            return (cluster, user)
        }
    }
}

private struct Document: Decodable {
    struct Context: Decodable {
        var cluster: String?
        var user: String?
    }

    /// An item of any of the three lists.
    struct Item: Decodable {
        var name: String?
        var cluster: Cluster?
        var user: User?
        var context: Context?
    }

    var currentContext: String?
    var clusters: [Item]?
    var users: [Item]?
    var contexts: [Item]?

    enum CodingKeys: String, CodingKey {
        case clusters, users, contexts
        case currentContext = "current-context"
    }
}

private struct Cluster: Decodable {
    var server: String?
    var serverName: String?
    var authority: String?
    var authorityData: String?
    var skipsVerification: Bool?

    enum CodingKeys: String, CodingKey {
        case server
        case serverName = "tls-server-name"
        case authority = "certificate-authority"
        case authorityData = "certificate-authority-data"
        case skipsVerification = "insecure-skip-tls-verify"
    }
}

private struct User: Decodable {
    var token: String?
    var tokenFile: String?
    var certificate: String?
    var certificateData: String?
    var key: String?
    var keyData: String?

    enum CodingKeys: String, CodingKey {
        case token, tokenFile
        case certificate = "client-certificate"
        case certificateData = "client-certificate-data"
        case key = "client-key"
        case keyData = "client-key-data"
    }
}
