import Addresses
import Intercept
import Kubernetes
import Settings
import Testing
import TunnelWire

@testable import TunnelServer

/// Two controllers, and workers of which two have the same address and two share a site.
@Suite struct PodRoutingTests {
    private static func node(_ name: String, _ range: String, _ address: String, site: String = "", port: Int = 10_250) -> Node {
        Node(
            name: name, isControlPlane: name.hasPrefix("c"), podCIDRs: [CIDR(range)].compactMap(\.self),
            addresses: [Host(address)].compactMap(\.self), kubeletPort: port, site: site)
    }

    private static let nodes = [
        node("c1", "10.244.0.0/24", "10.0.0.11"), node("c2", "10.244.1.0/24", "10.0.0.12"),
        node("w1", "10.244.2.0/24", "192.168.1.10", site: "a"), node("w2", "10.244.3.0/24", "192.168.1.10"),
        node("w3", "10.244.4.0/24", "192.168.1.11", site: "a"),
    ]

    private func routes(adding added: [Node] = [], within: [String] = []) -> PodRoutes {
        let nodes = added + Self.nodes
        return PodRoutes(nodes: nodes, tunnelled: Set(nodes.map(\.name)), clusterCIDRs: within.compactMap { CIDR($0) })
    }

    private func route(_ source: String, _ target: String, from origin: StreamRouter.Origin) throws -> PodRouter.Decision {
        var open = Open(destination: Destination(try #require(HostPort(target))), isRelayed: origin == .peer, source: source)
        open.isPod = true
        return PodRouter(map: PodMap(self.routes().routes.values), server: "c1").route(open, from: origin)
    }

    private func address(_ text: String) throws -> HostPort { try #require(HostPort(text)) }

    @Test func onlyUniqueAddressesLeadToKubelets() {
        #expect(
            self.routes().routes.keys.filter { $0.contains(":") }.sorted() == [
                "10.0.0.11:10250", "10.0.0.12:10250", "192.168.1.11:10250",
            ])
    }

    @Test(arguments: ["10.244.0.0/24", "10.244.2.128/25", "10.244.0.0/16", "10.0.0.0/24", "0.0.0.0/0", "169.254.0.0/16"])
    func aNewWorkerCannotTakeAnotherMachinesRange(range: String) {
        let routes = self.routes(adding: [Self.node("x", range, "127.0.0.1")])
        #expect(routes.routes == self.routes().routes && routes.refused.map(\.route.node) == ["x"])
    }

    @Test func clusterCIDRsLimitThePodCIDRs() {
        let added = [Self.node("x", "198.51.100.0/24", "127.0.0.1")]
        #expect(self.routes(adding: added).routes["198.51.100.0/24"]?.node == "x")
        #expect(self.routes(adding: added, within: ["10.244.0.0/16"]).routes == self.routes().routes)
    }

    @Test(arguments: [("10.0.0.10", 2_379), ("10.244.0.5", 10_250), ("10.0.0.11", 10_250)])
    func aWorkersKubeletCannotTakeAnotherPortOrAddress(address: String, port: Int) {
        #expect(!self.routes(adding: [Self.node("x", "", address, port: port)]).routes.values.contains { $0.node == "x" })
    }

    @Test func theDaemonOnThePodsNodeDialsIt() throws {
        let (source, w1) = ("10.244.2.7:5", StreamRouter.Origin.client("w1"))
        let here = PodRouter.Decision.dial(try self.address("10.244.0.9:80"), source: try self.address(source))
        #expect(try self.route(source, "10.244.0.9:80", from: w1) == here)
        #expect(try self.route(source, "10.244.0.9:80", from: .peer) == here)
        #expect(try self.route(source, "10.244.1.9:80", from: w1) == .relayToServer("c2", target: self.address("10.244.1.9:80")))
        #expect(try self.route(source, "10.244.3.9:80", from: w1) == .relayToClient("w2", target: self.address("10.244.3.9:80")))
    }

    @Test func kubeletsAreDialledWithoutTheSendersAddress() throws {
        let route = { try self.route("10.244.3.7:5", $0, from: .client("w2")) }
        #expect(try route("10.0.0.12:10250") == .dial(self.address("10.0.0.12:10250"), source: nil))
        #expect(try route("192.168.1.11:10250") == .relayToClient("w3", target: self.address("w3:10250")))
    }

    @Test(arguments: ["10.244.3.7:5", "10.244.0.7:5", "192.168.1.10:5"])
    func aSourceThatIsNotTheSendersIsDropped(source: String) throws {
        let reason = "the source \(source.dropLast(2)) is not in the podCIDR of Node w1"
        #expect(try self.route(source, "10.244.0.9:80", from: .client("w1")) == .dropSource(Refusal(.forbidden, reason)))
    }

    @Test(arguments: [
        ("10.0.0.11:22", false, RefusalCode.unknownDestination), ("127.0.0.1:80", false, .unknownDestination),
        ("10.244.0.1:22", false, .forbidden), ("10.244.2.9:80", false, .forbidden), ("10.244.4.9:80", false, .forbidden),
        ("w2:10250", false, .forbidden), ("10.244.1.9:80", true, .notHere), ("10.244.3.9:80", true, .notHere),
    ])
    func everythingElseIsRefused(target: String, isRelayed: Bool, expected: RefusalCode) throws {
        let decision = try self.route("10.244.2.7:5", target, from: isRelayed ? .peer : .client("w1"))
        let code: RefusalCode? = if case .refuse(let refusal) = decision { refusal.code } else { nil }
        #expect(code == expected)
    }
}

@Suite struct PodJournalTests {
    private func routes(_ numbers: Range<Int>, name: String = "w") -> [String: PodRoute] {
        let routes = numbers.map {
            PodRoute(destination: "10.\($0 >> 8).\($0 & 255).0/24", node: "\(name)\($0)", isTunnelled: true)
        }
        return Dictionary(uniqueKeysWithValues: routes.map { ($0.destination, $0) })
    }

    /// The updates, through the wire format, that bring a client up to date.
    private func pages(of journal: PodJournal, from version: inout PodsVersion) throws -> [PodsUpdate] {
        var pages: [PodsUpdate] = []
        while var payload = journal.update(from: version)?.payload() {
            #expect(payload.readableBytes <= FrameType.pods.payloadLimit)
            pages.append(try PodsUpdate(reading: &payload))
            version = pages[pages.count - 1].to
        }
        return pages
    }

    @Test(arguments: [(10_000, 1), (500, 240)])
    func aLargeClusterIsSentOnceInPagesAndThenOnlyItsChanges(count: Int, nameLength: Int) throws {
        let name = String(repeating: "w", count: nameLength)
        var (journal, version) = (PodJournal(epoch: 7), PodsVersion())
        journal.replace(with: self.routes(0..<count, name: name))
        let pages = try self.pages(of: journal, from: &version)
        #expect(pages.count > 1 && pages.map(\.isComplete) == pages.indices.map { $0 == pages.count - 1 })
        #expect(pages.flatMap(\.routes) == journal.routes.values.sorted { $0.destination < $1.destination })
        journal.replace(with: self.routes(1..<count + 1, name: name))
        let changes = try self.pages(of: journal, from: &version)
        #expect(changes.flatMap(\.routes).map(\.node) == ["\(name)\(count)"] && changes.flatMap(\.withdrawn) == ["10.0.0.0/24"])
    }

    @Test func forgettingWithdrawalsStartsANewEpoch() throws {
        var (journal, version) = (PodJournal(epoch: 7), PodsVersion())
        journal.replace(with: self.routes(0..<2_000))
        _ = try self.pages(of: journal, from: &version)
        journal.replace(with: self.routes(0..<1))
        let pages = try self.pages(of: journal, from: &version)
        #expect(version.epoch == 8 && pages.flatMap(\.routes).map(\.node) == ["w0"] && pages.flatMap(\.withdrawn).isEmpty)
    }
}
