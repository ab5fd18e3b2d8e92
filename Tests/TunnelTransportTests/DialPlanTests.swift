import Addresses
import Settings
import Testing
import TunnelWire

@testable import TunnelTransport

@Suite struct DialPlanTests {
    private let proxy: ProxyURL
    private let timeout = HandshakeError(.timeout, "no answer")
    private var unreachable = HandshakeError(.disconnected, "proxy is down")
    private var refused = HandshakeError(.disconnected, "connection refused")

    init() throws {
        self.proxy = try ProxyURL("proxy:3128")
        (self.unreachable.isConnectFailure, self.refused.isConnectFailure, self.refused.isConnectionRefused) = (true, true, true)
    }

    private var fromEnvironment: ProxyPolicy { .preferred(self.proxy, except: NoProxyList("")) }

    private func plan(_ policy: ProxyPolicy, after working: DialRoute? = nil, isResume: Bool = false) -> DialPlan {
        DialPlan(host: "192.0.2.1", policy: policy, record: .init(working: working), isResume: isResume)
    }

    @Test func aConfiguredProxyIsNeverBypassed() {
        var plan = self.plan(.required(self.proxy), after: DialRoute(), isResume: true)
        #expect(plan.route.proxy == self.proxy)
        #expect(plan.failed(self.unreachable, isLosingPackets: false)?.detail == "proxy is down")
    }

    @Test(arguments: [HandshakeFailure.disconnected, .timeout, .tls])
    func aProxyFromTheEnvironmentIsFollowedByADirectDial(failure: HandshakeFailure) {
        var plan = self.plan(self.fromEnvironment)
        #expect(plan.failed(HandshakeError(failure, "first"), isLosingPackets: false) == nil)
        #expect(plan.route == DialRoute())
        #expect(plan.failed(self.refused, isLosingPackets: false)?.detail == "first; without the proxy: connection refused")
    }

    @Test func aProxyThatInterceptsTLSIsBypassed() {
        var plan = self.plan(self.fromEnvironment)
        let intercepted = HandshakeError(.tls, "re-encrypted", closeFrame: Close(.authenticationFailed, "re-encrypted"))
        #expect(plan.failed(intercepted, isLosingPackets: false) == nil)
    }

    @Test func aServersAnswerIsFinal() {
        var plan = self.plan(self.fromEnvironment)
        let busy = HandshakeError(.disconnected, "busy", heard: Close(.busy, "busy"))
        #expect(plan.failed(busy, isLosingPackets: false)?.detail == "busy")
    }

    @Test func aRefusalCountsOnlyWhereTheDirectRouteHasWorked() {
        var proxied = self.plan(self.fromEnvironment, after: DialRoute(proxy: self.proxy), isResume: true)
        #expect(proxied.failed(self.unreachable, isLosingPackets: false) == nil)
        #expect(proxied.failed(self.refused, isLosingPackets: false)?.isConnectionRefused == false)
        var direct = self.plan(self.fromEnvironment, after: DialRoute(), isResume: true)
        #expect(direct.failed(self.refused, isLosingPackets: false)?.isConnectionRefused == true)
    }

    @Test func aResumeTakesTheLastRouteAndANewSessionStartsOver() {
        let last = DialRoute(maxSegment: 536)
        #expect(self.plan(self.fromEnvironment, after: last, isResume: true).route == last)
        #expect(self.plan(self.fromEnvironment, after: last).route == DialRoute(proxy: self.proxy))
    }

    @Test func lostPacketsLowerTheSegmentSizeTwice() {
        var plan = self.plan(.required(self.proxy))
        for size in [1_220, 536] {
            #expect(plan.failed(self.timeout, isLosingPackets: true) == nil)
            #expect(plan.route == DialRoute(proxy: self.proxy, maxSegment: size))
        }
        #expect(plan.failed(self.timeout, isLosingPackets: true) != nil)
    }

    @Test(arguments: [("192.0.2.1", 1_220), ("127.0.0.1", nil)])
    func everyThirdDialOfASilentServerHasSmallerPackets(host: String, size: Int?) {
        var record = DialPlan.Record()
        for expected in [nil, nil, size, nil, nil, size] {
            var plan = DialPlan(host: host, policy: .direct, record: record, isResume: false)
            #expect(plan.route.maxSegment == expected)
            #expect(plan.failed(self.timeout, isLosingPackets: false) != nil)
            record = plan.record
        }
    }
}
