import Addresses
import Intercept
import Settings
import Testing

@Suite struct InterceptPlanTests {
    private func plan(_ announced: [String], links: [String] = []) -> InterceptPlan {
        var plan = InterceptPlan()
        (plan.announced, plan.links) = (announced.compactMap { HostPort($0) }, links.compactMap { HostPort($0) })
        return plan
    }

    private func addresses(_ texts: String...) -> [IPAddress] { texts.compactMap { IPAddress($0) } }

    @Test func nothingIsDecidedBeforeAServerHasSpokenAndNamesWereLookedUp() {
        #expect(!InterceptPlan().isComplete)
        var plan = self.plan(["api:6443", "10.96.0.1:443"])
        #expect(!plan.isComplete)
        plan.record([], for: "api")
        #expect(plan.isComplete && plan.targets.map(\.description) == ["10.96.0.1:443"])
    }

    @Test func aNameKeepsItsLastGoodAnswerWhileTheResolverFails() {
        var plan = self.plan(["api:6443"])
        plan.record(self.addresses("10.0.0.11", "fd00::11"), for: "api")
        plan.record([], for: "api")
        #expect(plan.targets.map(\.description) == ["10.0.0.11:6443", "[fd00::11]:6443"])
        plan.record(self.addresses("10.0.0.12"), for: "api")
        #expect(plan.targets.map(\.description) == ["10.0.0.12:6443"])
    }

    @Test func aLinkOfTheTunnelIsNeverInterceptedWhateverItIsCalled() {
        var plan = self.plan(["203.0.113.1:443", "203.0.113.1:6443"], links: ["tunnel:443", "other:17000"])
        #expect(plan.names == ["tunnel"])
        plan.record(self.addresses("203.0.113.1"), for: "tunnel")
        #expect(plan.targets.map(\.description) == ["203.0.113.1:6443"])
    }

    @Test func aNodeNetworkWithoutIPv6RefusesANamesAndIgnoresAServersAddressOfThatFamily() {
        var plan = self.plan(["api:6443", "[2001:db8::11]:6443", "six:6443"])
        plan.carriage = .redirected(hasIPv6: false)
        plan.record(self.addresses("10.0.0.11", "fd00::11"), for: "api")
        plan.record(self.addresses("fd00::12"), for: "six")
        #expect(plan.listed.map(\.description) == ["api:6443", "six:6443"])
        #expect(plan.targets.map(\.description) == ["10.0.0.11:6443"])
        #expect(plan.uncarried.map(\.description) == ["[fd00::11]:6443"])
    }

    /// The original guide points the endpoint's name at a forward on 127.0.0.1.
    @Test func loopbackIsLeftAlone() {
        var plan = self.plan(["api:6443", "[fe80::1]:6443"])
        plan.record(self.addresses("127.0.0.1"), for: "api")
        #expect(plan.targets.isEmpty)
    }
}
