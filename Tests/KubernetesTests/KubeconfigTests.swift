import Kubernetes
import Settings
import Testing

@Suite struct KubeconfigTests {
    private struct Files: FileAccess {
        let contents: [String: [UInt8]]

        func read(_ path: String, limit: Int) throws(FileError) -> FileContents {
            guard let bytes = self.contents[path] else { throw .missing }
            return FileContents(bytes: bytes, mode: 0o600)
        }

        func exists(_ path: String) -> Bool { self.contents[path] != nil }
    }

    private static let sample: String = """
        current-context: second
        contexts: [{name: first, context: {cluster: x, user: x}}, {name: second, context: {cluster: c, user: u}}]
        clusters:
        - name: c
          cluster:
            server: https://api
        users:
        - name: u
          user:
            token: hunter2
        """

    private func load(_ bytes: some Sequence<UInt8>) throws -> Kubeconfig {
        let files = Files(contents: [
            "/k/config": Array(bytes), "/k/token": Array("\u{feff}abc\r\n".utf8), "/k/latin1": [0x61, 0xE9],
        ])
        return try Kubeconfig.load(path: "/k/config", files: files)
    }

    @Test func theCurrentContextIsUsedAndFilesAreRelativeToIt() throws {
        let text: String = Self.sample.replacing("token: hunter2", with: "tokenFile: token")
            .replacing("https://api", with: "https://[::1]:6443/proxy/\n    tls-server-name: kubernetes")
        let config = try self.load(text.utf8)
        #expect("\(config.server)" == "[::1]:6443")
        #expect(config.pathPrefix == "/proxy")
        #expect(config.serverName == "kubernetes")
        #expect(config.token?.reveal() == "abc")
    }

    @Test func thePortIs443ByDefault() throws {
        #expect(try self.load(Self.sample.utf8).server.port == 443)
    }

    @Test func whatPowerShellSavesIsTheSame() throws {
        let text: String = "\u{feff}" + Self.sample.replacing("\n", with: "\r\n")
        let bytes: [UInt8] = text.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        #expect(try self.load(bytes) == self.load(Self.sample.utf8))
    }

    @Test(
        arguments: [
            ("https:", "http:", "6: clusters[0].cluster.server: it is not an https URL"),
            ("server:", "sever:", "5: clusters[0].cluster.server: it is missing"),
            (
                "//api", "//api\n    insecure-skip-tls-verify: true",
                "7: clusters[0].cluster.insecure-skip-tls-verify: it is not supported"
            ),
            (
                "//api", "//api\n    certificate-authority: ca",
                "7: clusters[0].cluster.certificate-authority: cannot read /k/ca: no such"
            ),
            (
                "//api", "//api\n    certificate-authority-data: aHVudGVyMg==",
                "7: clusters[0].cluster.certificate-authority-data: the certificate cannot be used"
            ),
            (
                "//api", "//api\n    certificate-authority-data: DATA+OMITTED",
                "7: clusters[0].cluster.certificate-authority-data: kubectl has left the value out"
            ),
            ("token: hunter2", "client-key-data: hunter2!", "10: users[0].user.client-key-data: it is not valid base64"),
            (
                "token: hunter2", "client-key: " + String(repeating: "hunter2", count: 30),
                "10: users[0].user.client-key: it holds data"
            ),
            ("token: hunter2", "exec: {command: aws}", "9: users[0].user: it has no usable credentials"),
            ("hunter2", "hunter2: [", "10: not valid YAML: mapping values are not allowed"),
            ("name: u\n", "name:\u{a0}u\n", "8: the line contains a no-break space"),
            ("    token", "\u{a0}\u{a0}token", "10: the line contains a no-break space"),
            ("hunter2", "[hunter2]", "10: users[0].user.token: expected text"),
            ("hunter2", "hunter2\n    token: hunter2", "10: \"token\": this key is repeated later in its mapping"),
            ("t: second", "t: third", "1: current-context: contexts has no entry \"third\"; name one of \"first\", \"second\""),
            ("t: second", "t: first", "2: contexts[0].context.cluster: clusters has no entry \"x\"; name one of \"c\""),
            ("token: hunter2", "tokenFile: latin1", "10: users[0].user.tokenFile: it is not UTF-8 text"),
            ("- name: u", "  name: u", "7: users: expected a list"),
        ] as [(String, String, String)])
    func anErrorSaysWhereAndWhyWithoutTheSecret(old: String, new: String, expected: String) {
        let text: String = Self.sample.replacing(old, with: new)
        let message: String = #expect(throws: Kubeconfig.Invalid.self) { try self.load(text.utf8) }?.description ?? ""
        #expect(message.hasPrefix("/k/config:\(expected)"), "\(message)")
        #expect(!message.contains("hunter2"))
    }
}
