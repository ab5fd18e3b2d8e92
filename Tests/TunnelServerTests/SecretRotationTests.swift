import ClusterAPI
import ClusterRecords
import Foundation
import Identity
import Testing

@testable import TunnelServer

@Suite struct SecretRotationTests {
    private let retirement: String

    init() throws { self.retirement = RecordKind.retired.key(RotatedSecrets.digest(try Token(InProcessServer.secret))) }

    private func acceptsConfiguredSecret(_ host: InProcessServer) -> Bool {
        host.server.access.credentials.current.clusterSecrets.contains { $0.reveal() == InProcessServer.secret }
    }

    @Test func aRotationStoresTheNewSecretAndRetiresTheOldOne() async throws {
        try await InProcessServer.run { host in
            _ = await host.server.shared.cluster.view(within: .seconds(60)) { $0.role == .leader }
            _ = try await host.server.enrolment.rotation.rotate(force: false)
            #expect(!self.acceptsConfiguredSecret(host))
            #expect(FileManager.default.fileExists(atPath: "\(host.directory)/state/cluster-secrets.json"))
            #expect(host.server.shared.enrolment.records[self.retirement] != nil)
        }
    }

    @Test func onlyARetiredSecretIsAbandoned() async throws {
        try await InProcessServer.run { host in
            var records = Records()
            await host.server.enrolment.rotation.abandonSecret(ifRetiredIn: records)
            #expect(self.acceptsConfiguredSecret(host))
            records[self.retirement] = [1]
            await host.server.enrolment.rotation.abandonSecret(ifRetiredIn: records)
            #expect(!self.acceptsConfiguredSecret(host))
        }
    }
}
