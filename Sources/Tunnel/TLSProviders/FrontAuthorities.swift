import FoundationEssentials
import NIOSSL
import StateFiles

/// Certificate authorities for WebSocket fronts, besides the system's.
package struct FrontAuthorities: Equatable, Sendable {
    let certificates: [NIOSSLCertificate]

    private static let maximumSize: Int = 4 << 20
    private static let systemBundles: [String] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"]

    package init() { self.certificates = [] }

    package init(file: String) throws(StateProblem) {
        guard let contents = try StateFile.read(file, as: .open, maximumSize: Self.maximumSize) else {
            throw StateProblem(.missing, at: file, "does not exist", hint: "correct the path")
        }
        self.certificates = (try? NIOSSLCertificate.fromPEMBytes(contents.bytes)) ?? []
        guard !self.certificates.isEmpty else {
            throw StateProblem(
                .damaged, at: file, "holds no PEM certificate", hint: "put the certificate of the front's CA there")
        }
    }

    /// The authorities in `SSL_CERT_DIR`. As in OpenSSL, it is a list of directories, in which only files named by
    /// `openssl rehash` count.
    static func inDirectories(_ environment: [String: String]) -> [NIOSSLCertificate] {
        (environment["SSL_CERT_DIR"] ?? "").split(separator: ":").flatMap { directory in
            // OpenSSL, too, skips what it cannot read.
            let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: String(directory))) ?? []
            return names.filter(Self.isHashName).sorted().flatMap { Self.certificates(in: "\(directory)/\($0)") }
        }
    }

    /// The authorities that `SSL_CERT_FILE` and `SSL_CERT_DIR` add to the system's, as PEM text; nil if there are none.
    package static func added(by environment: [String: String]) -> String? {
        let named = Self.certificates(in: environment["SSL_CERT_FILE"] ?? "") + Self.inDirectories(environment)
        guard !named.isEmpty else { return nil }
        var seen: Set<NIOSSLCertificate> = Set(Self.systemBundles.flatMap(Self.certificates(in:)))
        // The certificates were parsed a moment ago, so they can be encoded again.
        let blocks: [String] = named.filter { seen.insert($0).inserted }.compactMap { try? $0.toDERBytes() }.map { bytes in
            let body = Data(bytes).base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
            return "-----BEGIN CERTIFICATE-----\n\(body)\n-----END CERTIFICATE-----\n"
        }
        return blocks.isEmpty ? nil : blocks.joined()
    }

    // OpenSSL, too, skips what it cannot read.
    private static func certificates(in file: String) -> [NIOSSLCertificate] { (try? Self(file: file))?.certificates ?? [] }

    private static func isHashName(_ name: String) -> Bool {
        let parts = name.split(separator: ".")
        return parts.count == 2 && parts[0].count == 8 && parts[0].allSatisfy(\.isHexDigit) && Int(parts[1]) != nil
    }
}
