import Foundation
import Identity

/// A cluster CA, its files, and a server that trusts it.
struct Pairing {
    let directory: TemporaryDirectory
    let pki: PKIDirectory
    let trust: CertificateTrust

    init() throws {
        self.directory = try TemporaryDirectory()
        self.pki = PKIDirectory("\(self.directory.path)/pki")
        let authority = try self.pki.initialise(cluster: "lab", at: Date())
        self.trust = try CertificateTrust(pem: authority.certificatePEM, place: "ca.crt")
    }

    func issue(_ role: CertificateRole, _ name: String) throws -> ServerCertificate {
        let files = try self.pki.issue(role: role, name: name, at: Date())
        return try ServerCertificate.load(certificate: files.certificate, key: files.key)
    }

    func options() throws -> TunnelBed.Options {
        var options = TunnelBed.Options()
        options.trust = self.trust
        options.certificate = try self.issue(.server, "server-1")
        return options
    }
}
