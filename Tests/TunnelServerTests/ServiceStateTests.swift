import Addresses
import Settings
import Testing

@testable import TunnelServer

@Suite struct ServiceStateTests {
    private let targets = ["a:1", "b:1"].compactMap { HostPort($0).map(TargetAddress.network) }

    private func service(_ health: String) throws -> ServiceState {
        let text =
            "server: {name: s, token: \(String(repeating: "ab", count: 32)), services: {s: {targets: ['a:1', 'b:1']\(health)}}}"
        return ServiceState(
            try #require(SettingsLoader.check(text: text, name: "c", in: .current(environment: [:])).server?.services.first))
    }

    private func next(_ service: inout ServiceState) -> [String] {
        service.nextTargets().compactMap { $0.address.hostPort?.host.description }
    }

    private func fail(_ index: Int, of service: inout ServiceState) {
        for _ in 0..<2 { _ = service.record(.check(failure: "500", wasSlow: false), of: self.targets[index]) }
    }

    @Test func httpChecksHaveKubeadmsTimeoutUnlessOneIsWritten() throws {
        let (usual, written) = (
            try self.service(", health: {type: https}"), try self.service(", health: {type: https, timeout: 9s}")
        )
        #expect(usual.settings.health.timeout == .seconds(15) && usual.settings.health.slowAfter == .seconds(3))
        #expect(written.settings.health.timeout == .seconds(9) && written.settings.health.slowAfter == nil)
    }

    @Test func healthyComesBeforeSlowAndSlowBeforeFailed() throws {
        var service = try self.service(", health: {type: http}")
        #expect(self.next(&service) == ["b", "a"] && self.next(&service) == ["a", "b"])
        _ = service.record(.checkIsSlow, of: self.targets[1])
        #expect(self.next(&service) == ["a"])
        self.fail(0, of: &service)
        #expect(!service.isHealthy && self.next(&service) == ["b", "a"])
        _ = service.record(.check(failure: nil, wasSlow: false), of: self.targets[1])
        #expect(service.isHealthy && self.next(&service) == ["b"])
    }

    @Test(arguments: [
        ("", true, ["a:1"]), (", health: {type: passive}", true, ["a:1"]), (", health: {type: none}", false, []),
        (", health: {}", false, ["a:1", "b:1"]),
    ])
    func dialsCountOnlyWhereNoCheckIsWritten(health: String, dialsCount: Bool, checked: [String]) throws {
        var service = try self.service(health)
        #expect(service.targetsToCheck.isEmpty == (checked.count < 2))
        for _ in 0..<2 { _ = service.record(.dial(failure: "refused"), of: self.targets[0]) }
        #expect(service.targets[0].hasFailed == dialsCount && service.targetsToCheck.map(\.description) == checked)
    }

    @Test func aTargetOnLoopbackIsCheckedUnaskedButAbandonedOnlyAfterACallerHasFailed() throws {
        let local = TargetAddress.network(try #require(HostPort("127.0.0.1:80")))
        var service = ServiceState(ServiceSettings(name: "s", targets: [local, self.targets[0]]))
        #expect(service.targetsToCheck == [local])
        for _ in 0..<2 { _ = service.record(.check(failure: "refused", wasSlow: false), of: local) }
        #expect(service.targets[0].hasFailed && !service.isAbandoned(local, isHealthyElsewhere: true))
        _ = service.record(.dial(failure: "refused"), of: local)
        #expect(service.isAbandoned(local, isHealthyElsewhere: true))
    }

    @Test func connectionsAreAbandonedOnlyOnAFailedTargetWhileAHealthyOneExists() throws {
        var service = try self.service(", health: {type: http}")
        self.fail(0, of: &service)
        #expect(
            [self.targets[0], self.targets[1], nil].map { service.isAbandoned($0, isHealthyElsewhere: false) } == [
                true, false, false,
            ])
        self.fail(1, of: &service)
        #expect(
            !service.isAbandoned(self.targets[0], isHealthyElsewhere: false) && service.isAbandoned(nil, isHealthyElsewhere: true)
        )
        var never = try self.service(", health: {type: http, reset_after: 0}")
        self.fail(0, of: &never)
        #expect(!never.isAbandoned(self.targets[0], isHealthyElsewhere: true))
    }

    @Test(arguments: [1, 2, 4]) func greedyClientsLeaveRoomForAnother(count: Int) {
        var shares = ConnectionShares()
        let taken = (0..<count).map { client in (0..<30_000).count { _ in shares.admit("\(client)", limit: 21_174) } }
        #expect(taken[0] > 16_384 && shares.total < 21_174)
        #expect((0..<20).allSatisfy { _ in shares.admit("modest", limit: 21_174) })
        let before = shares.total
        shares.release("modest")
        #expect(shares.total == before - 1)
    }
}
