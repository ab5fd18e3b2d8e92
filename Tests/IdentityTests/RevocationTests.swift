import Crypto
import FoundationEssentials
import Support
import Testing
import X509

@testable import Identity

/// Which certificates signed by a CA are accepted, and for how long.
@Suite struct RevocationTests {
    let authority: CertificateAuthority

    init() throws { authority = try CertificateAuthority.create(cluster: "lab", at: testTime) }

    private func trust(_ rules: CertificateTrust.Rules = .init()) throws -> CertificateTrust {
        try CertificateTrust(pem: authority.certificatePEM, place: "ca.crt", rules: rules)
    }

    private func verify(_ leaf: [UInt8], by trust: CertificateTrust) async throws(CertificateRefusal) -> VerifiedCertificate {
        try await trust.verify(chain: [leaf], roles: [.client], side: .dialer, at: testTime)
    }

    @Test func aSessionsCertificateIsVerifiedAgain() async throws {
        let issued = try authority.issue(role: .client, name: "edge-1", at: testTime, validDays: 1)
        let verified = try await verify(issued.leafDER, by: trust())
        #expect(
            try await trust(.init(deniedSerials: [issued.serial])).refusal(of: verified) == .denied("edge-1", key: "deny_serials")
        )
        #expect(
            try await trust(.init(deniedNames: [NamePattern("edge-*")])).refusal(of: verified)
                == .denied("edge-1", key: "deny_names"))
        let other = try CertificateAuthority.create(cluster: "lab", at: testTime)
        #expect(try await CertificateTrust(pem: other.certificatePEM, place: "ca.crt").refusal(of: verified) != nil)
        // The certificate has expired by now, which this check ignores.
        #expect(try await trust(.init(deniedSerials: ["1"])).refusal(of: verified) == nil)
    }

    @Test func theClusterIsComparedWhereOneIsKnown() async throws {
        let key = P256.Signing.PrivateKey()
        let company = try CertificateTemplate(commonName: "company", use: .authority, alternativeNames: [], validDays: 10)
            .sign(publicKey: key.publicKey, issuer: nil, issuerKey: Certificate.PrivateKey(key), at: testTime)
        let staging = try PEMText.der(
            CertificateTemplate(
                commonName: "a", use: .leaf([.clientAuth]),
                alternativeNames: [.uniformResourceIdentifier("gotunnel://staging/client/a")],
                validDays: 10
            ).sign(
                publicKey: P256.Signing.PrivateKey().publicKey, issuer: company, issuerKey: Certificate.PrivateKey(key),
                at: testTime))
        func companyTrust(own: String?, clusters: [String] = []) throws -> CertificateTrust {
            try CertificateTrust(pem: PEMText.text(company), place: "ca.crt", rules: .init(clusters: clusters), ownCluster: own)
        }
        for refusing in [try companyTrust(own: "prod"), try companyTrust(own: nil, clusters: ["prod"])] {
            await #expect(throws: CertificateRefusal.wrongCluster("staging")) { try await verify(staging, by: refusing) }
        }
        for accepting in [
            try companyTrust(own: nil), try companyTrust(own: "staging"), try companyTrust(own: "prod", clusters: ["staging"]),
        ] {
            _ = try await verify(staging, by: accepting)
        }
    }

    @Test func aNewAuthorityMayHaveAnotherName() async throws {
        let next = try CertificateAuthority.create(cluster: "lab-2", at: testTime)
        let both = try CertificateTrust(pem: authority.certificatePEM + next.certificatePEM, place: "ca.crt", ownCluster: "lab")
        _ = try await verify(next.issue(role: .client, name: "a", at: testTime).leafDER, by: both)
    }

    @Test func aChainEndsWithItsFirstCertificateToEnd() throws {
        let directory = try TemporaryDirectory()
        let issued = try authority.issue(role: .server, name: "a", at: testTime, validDays: 100)
        let intermediate = try CertificateAuthority.create(cluster: "lab", at: testTime, validDays: 10)
        try directory.put(issued.certificatePEM + intermediate.certificatePEM, at: "a.crt")
        try directory.put(issued.keyPEM, at: "a.key")
        let loaded = try ServerCertificate.load(certificate: directory.file("a.crt"), key: directory.file("a.key"))
        #expect(loaded.expiry?.date == testTime + 10 * day)
    }
}
