/// `server.cluster.etcd` in a form that does not depend on the machine: what `gotunnelctl init` is given, and what a joining
/// controller is sent.
package struct EtcdProfile: Codable, Sendable, Equatable {
    /// A key whose value is in a file.
    package enum File: String, Codable, CodingKeyRepresentable, Sendable, CaseIterable {
        case ca, certificate, key
        case password = "password_file"
    }

    private static let largestFile = 16 << 10

    package var endpoints: [String]
    package var prefix: String
    package var user: String?
    /// The contents of the files, not their paths.
    package var files: [File: String] = [:]

    /// Reads the files that `settings` names.
    package init(_ settings: EtcdSettings, in environment: ConfigEnvironment) throws(SecretError) {
        self.endpoints = settings.endpoints
        self.prefix = settings.prefix
        self.user = settings.user
        for case (let file, let path?) in [(File.ca, settings.ca), (.certificate, settings.certificate), (.key, settings.key)] {
            do {
                let bytes = try environment.files.read(path, limit: Self.largestFile).bytes
                self.files[file] = String(decoding: bytes, as: UTF8.self)
            } catch {
                throw SecretError(message: "cannot read \(path): \(error)", hint: error.hint)
            }
        }
        self.files[.password] = try settings.password?.read(in: environment).reveal()
    }

    /// Says only which files there are, and can be stored where anyone may read it.
    package var redacted: EtcdProfile {
        var profile = self
        profile.files = self.files.mapValues { _ in "" }
        return profile
    }
}
