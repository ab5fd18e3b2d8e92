import Addresses
import Foundation
import Settings
import Support

/// The current context of a kubeconfig file, with the files that it names read.
package struct Kubeconfig: Sendable, Equatable {
    package struct Invalid: Error, Equatable, CustomStringConvertible {
        package let description: String

        init(_ problem: Problem) { self.description = problem.rendered }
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

    private static let largestFile: Int = 1 << 20
    private static let exampleServer: String = "write server: https://127.0.0.1:6443"

    static func load(path: String, files: any FileAccess, isUsable: (Kubeconfig) -> Bool) throws(Invalid) -> Kubeconfig {
        do throws(Invalid) {
            return try Self.interpret(path: path, files: files, isUsable: isUsable)
        } catch {
            guard let cause = Lookalike.problem(inFile: path, files: files) else { throw error }
            throw Invalid(cause)
        }
    }

    private static func interpret(
        path: String, files: any FileAccess, isUsable: (Kubeconfig) -> Bool
    ) throws(Invalid) -> Kubeconfig {
        let reader = Reader(path: path, files: files)
        let (cluster, user) = try Self.currentContext(of: reader.document())
        let url: KubeconfigField = try cluster.field("server")
        guard let text = try url.text() else { throw url.invalid("it is missing", Self.exampleServer) }
        guard let (server, prefix) = Self.parse(url: text) else {
            throw url.invalid("it is not an https URL", Self.exampleServer)
        }
        let insecure: KubeconfigField = try cluster.field("insecure-skip-tls-verify")
        guard ["false", "no", "off"].contains(try insecure.text()?.lowercased() ?? "false") else {
            throw insecure.invalid("it is not supported", "write certificate-authority and tls-server-name instead")
        }
        let authority: Contents? = try reader.contents(of: "certificate-authority", in: cluster)
        var config = Kubeconfig(
            server: server, pathPrefix: prefix, serverName: try cluster.field("tls-server-name").text(),
            authority: authority?.bytes)
        if let authority, !isUsable(config) {
            throw authority.field.invalid("the certificate cannot be used", "check that it is PEM, and complete")
        }
        let certificate: Contents? = try reader.contents(of: "client-certificate", in: user)
        config.certificate = certificate?.bytes
        config.key = Self.secret(try Self.text(of: reader.contents(of: "client-key", in: user), hint: "save it as PEM"))
        let tokenFile: Contents? = try reader.file(namedBy: user.field("tokenFile"))
        let token: String? = try user.field("token").text()
        config.token = Self.secret(try Self.text(of: tokenFile, hint: "save it as UTF-8") ?? token)
        let hasKeyPair: Bool = config.certificate != nil && config.key != nil
        guard config.token != nil || hasKeyPair else {
            throw user.invalid(
                "it has no usable credentials", "give it a token, or a client certificate and key (no exec plugin)")
        }
        if let certificate, !isUsable(config) {
            throw certificate.field.invalid("it cannot be used with the key", "check that both are PEM and belong together")
        }
        return config
    }

    /// The server of the first cluster in a kubeconfig's text.
    static func firstServer(in text: String) -> HostPort? {
        let cluster = try? KubeconfigField.root(of: text, file: "").field("clusters").items().first?.field("cluster")
        return (try? cluster?.field("server").text()).flatMap(Self.parse(url:))?.0
    }

    private static func currentContext(
        of root: KubeconfigField
    ) throws(Invalid) -> (cluster: KubeconfigField, user: KubeconfigField) {
        let name = try root.field("current-context")
        let contexts = try root.field("contexts")
        let items: [KubeconfigField] = try contexts.items()
        let isImplied: Bool = try name.text() == nil && items.count == 1
        let context: KubeconfigField = try (isImplied ? items[0] : name.entry(in: contexts)).field("context")
        return (
            try context.field("cluster").entry(in: root.field("clusters")).field("cluster"),
            try context.field("user").entry(in: root.field("users")).field("user")
        )
    }

    private static func parse(url typed: String) -> (HostPort, pathPrefix: String)? {
        let url: String = typed.withoutSurroundingSpace
        guard url.lowercased().hasPrefix("https://") else { return nil }
        let rest = url.dropFirst("https://".count)
        let authority = String(rest.prefix { $0 != "/" })
        let path = rest.dropFirst(authority.count)
        return (HostPort(authority) ?? HostPort(authority + ":443")).map {
            ($0, String(path.hasSuffix("/") ? path.dropLast() : path))
        }
    }

    private static func text(of contents: Contents?, hint: String) throws(Invalid) -> String? {
        guard let contents else { return nil }
        guard let text = String(fileBytes: contents.bytes) else {
            throw contents.field.invalid("it is not UTF-8 text", hint)
        }
        return text
    }

    private static func secret(_ text: String?) -> Secret? {
        text.map { Secret($0.trimmingCharacters(in: .whitespacesAndNewlines)) }
    }

    /// Bytes, and the key that holds them or names their file.
    private typealias Contents = (bytes: [UInt8], field: KubeconfigField)

    private struct Reader {
        let path: String
        let files: any FileAccess

        func document() throws(Invalid) -> KubeconfigField {
            let bytes: [UInt8]
            do { bytes = try self.files.read(self.path, limit: Kubeconfig.largestFile).bytes } catch {
                throw Invalid(
                    Problem(file: self.path, line: nil, key: nil, message: "cannot be read: \(error)", hint: error.hint))
            }
            guard let text = String(fileBytes: bytes) else {
                throw Invalid(Problem(file: self.path, line: nil, key: nil, message: "not UTF-8 text", hint: "save it as UTF-8"))
            }
            return try KubeconfigField.root(of: text, file: self.path)
        }

        /// `KEY-data` takes precedence over the file that `KEY` names, as with kubectl.
        func contents(of key: String, in parent: KubeconfigField) throws(Invalid) -> Contents? {
            let inline: KubeconfigField = try parent.field("\(key)-data")
            guard let text = try inline.text() else { return try self.file(namedBy: parent.field(key)) }
            guard text != "DATA+OMITTED" else {
                throw inline.invalid("kubectl has left the value out", "save the output of kubectl config view --raw")
            }
            guard let bytes = Data(base64Encoded: text.filter { !$0.isWhitespace }) else {
                throw inline.invalid("it is not valid base64", "copy the value again, or name a PEM file in \(key)")
            }
            return (Array(bytes), inline)
        }

        /// A path is relative to the kubeconfig's directory.
        func file(namedBy field: KubeconfigField) throws(Invalid) -> Contents? {
            guard let name = try field.text() else { return nil }
            let directory: Substring = self.path.lastIndex(of: "/").map { self.path[...$0] } ?? ""
            let path: String = name.hasPrefix("/") ? name : directory + name
            do { return (try self.files.read(path, limit: Kubeconfig.largestFile).bytes, field) } catch {
                // A key in PEM or base64 is longer than any usual path.
                guard name.utf8.count <= 150 else {
                    throw field.invalid("it holds data, not the path of a file", "put base64 under the key that ends in -data")
                }
                throw field.invalid("cannot read \(PrintableText.clean(path)): \(error)", error.hint)
            }
        }
    }
}
