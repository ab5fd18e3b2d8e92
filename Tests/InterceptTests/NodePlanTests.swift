import Addresses
import Foundation
import Settings
import Testing

@testable import Intercept

@Suite struct NodePlanTests {
    private var assignment: NodeAssignment
    private var host: HostNetworks

    init() throws {
        let hosts = ["10.0.0.1", "192.168.1.1", "192.168.1.10", "192.168.1.77", "198.19.255.254"].compactMap { IPAddress($0) }
        self.assignment = NodeAssignment(
            address: IPAddress(ipv4: 0xC613_0001), ranges: [NodeNetworkSettings.defaultCIDR], hosts: hosts)
        self.host = HostNetworks(
            addresses: [.init(hosts[2], subnet: CIDR(around: hosts[2], length: 24), interface: 2)], gateways: [hosts[1]])
    }

    private func plan(_ side: NodePlan.Side = .worker(linkPorts: [17_000])) -> NodePlan {
        NodePlan(self.assignment, side: side, intercept: InterceptSettings(), host: self.host)
    }

    @Test func aWorkerNeverRoutesItsOwnAddressOrGateway() {
        let routes = self.plan().routes(through: 9)
        #expect(routes.map(\.destination.description) == ["198.19.0.0/16", "10.0.0.1/32", "192.168.1.77/32"])
        #expect(routes.map { $0.table == Route.mainTable } == [true, false, false])
        #expect(self.plan().rows.filter { $0.state == .refused }.map(\.destination) == ["192.168.1.1", "192.168.1.10"])
    }

    @Test func linksAndDNSPassTheHostsTable() {
        let rules = self.plan().rules.sorted { $0.priority < $1.priority }
        #expect(rules.prefix(2).map(\.destinationPort) == [53, 17_000])
        #expect(rules.prefix(2).allSatisfy { $0.action == .goto(rules[rules.count - 1].priority) })
        #expect(self.plan(.server).rules.isEmpty)
    }

    @Test mutating func aNetworkOfTheHostInsideTheRangeStaysTheHosts() throws {
        let network = try #require(CIDR("198.19.128.0/17"))
        self.host.addresses.insert(.init(network.network, subnet: network))
        #expect(self.plan().problem == nil)
        #expect(self.plan(.server).routes(through: 9).map(\.destination.description) == ["198.19.0.0/17"])
        #expect(self.plan(.server).rows.filter { $0.state == .refused }.map(\.destination) == ["198.19.128.0/17"])
        self.assignment.address = IPAddress(ipv4: 0xC613_8001)
        #expect(self.plan().problem?.contains("overlaps this machine's network 198.19.128.0/17") == true)
    }

    @Test mutating func aServerFallsBackToTheFirstControllerOnItsSubnet() {
        let (remote, own, neighbour) = (self.assignment.hosts[0], self.assignment.hosts[2], self.assignment.hosts[3])
        (self.assignment.internalIP, self.assignment.fallbacks) = (own, [remote, own, neighbour])
        let routes = self.plan(.server).routes(through: 9)
        #expect(routes.map(\.gateways) == [[], [neighbour]])
        #expect(routes.allSatisfy { $0.source == own } && routes[0].metric < routes[1].metric)
        // Once it is installed, the route makes that controller one of the host's gateways.
        self.host.gateways.insert(neighbour)
        #expect(self.plan(.server).routes(through: 9) == routes)
        self.assignment.fallbacks = [remote]
        #expect(self.plan(.server).routes(through: 9).count == 1)
        #expect(self.plan(.server).rows[0].reason?.contains("no other controller is on this machine's subnet") == true)
    }

    @Test func theStoredFormatOpens() throws {
        let file = NodeAssignmentFile(directory: NSTemporaryDirectory() + UUID().uuidString)
        let directory = (file.path as NSString).deletingLastPathComponent
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try file.save(self.assignment)
        #expect(file.load() == self.assignment)
        let text = #"{"version":1,"address":"198.19.0.1","ranges":["198.19.0.0/16"],"hosts":[],"fallbacks":[]}"#
        try text.write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(file.load() == NodeAssignment(address: self.assignment.address, ranges: self.assignment.ranges, hosts: []))
        try text.dropLast().write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(file.load() == nil && file.exists)
    }
}
