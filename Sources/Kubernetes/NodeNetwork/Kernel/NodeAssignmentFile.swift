import Addresses
import Foundation
import Identity
import Settings

/// `node-network.json` in the state directory. It also says that the kernel may have the device and its rules.
package struct NodeAssignmentFile: Sendable {
    private struct Document: VersionedDocument {
        var version = 1
        var address: String
        var ranges: [String]
        var hosts: [String]
        var internalIP: String?
        var fallbacks: [String]
        var aliases: [String]?
        var clusterPorts: [String]?
        var isDualStack: Bool?
        var opensPodPorts: Bool?
        var usedRanges: [String]?
        var ipv6Hosts: [String: String]?
        var lanHosts: [StoredLANHost]?
        var gateway: String?
        var controllers: [String]?
        var announced: [String: String]?
        var hostPorts: [StoredHostPorts]?
        var provenDefaultRoute: StoredRoute?
        var callers: [String]?
    }

    private struct StoredRoute: Codable, Sendable {
        var table: UInt32
        var length: Int
        var interfaces: [String]
        var gateways: [String]
    }

    /// Most hosts admit the same ports.
    private struct StoredHostPorts: Codable, Sendable {
        var hosts: [String]
        var ports: [String]
    }

    private struct StoredLANHost: Codable, Sendable {
        var range: String
        var ports: [String]
    }

    private let file: VersionedFile<Document>

    package init(directory: String) { self.file = VersionedFile("node-network.json", in: directory) }

    var path: String { self.file.path }

    package var exists: Bool { access(self.path, F_OK) == 0 }

    /// Nil if it is missing or damaged: the servers know all that it holds.
    package func load() -> NodeAssignment? {
        guard let document = try? self.file.load(maximumSize: 4 << 20),
            let address = IPAddress(document.address), !address.isIPv6
        else { return nil }
        let addresses = { (texts: [String]) in texts.compactMap { IPAddress($0) }.filter { !$0.isIPv6 } }
        var assignment = NodeAssignment(
            address: address, ranges: document.ranges.compactMap { CIDR($0) }.filter { !$0.network.isIPv6 },
            hosts: addresses(document.hosts))
        assignment.internalIP = addresses([document.internalIP ?? ""]).first
        assignment.fallbacks = addresses(document.fallbacks)
        assignment.aliases = addresses(document.aliases ?? [])
        assignment.clusterPorts = document.clusterPorts?.compactMap { PortRange($0) } ?? []
        assignment.isDualStack = document.isDualStack ?? false
        assignment.opensPodPorts = document.opensPodPorts ?? false
        assignment.usedRanges = document.usedRanges?.compactMap { CIDR($0) }.filter { !$0.network.isIPv6 } ?? []
        assignment.gateway = document.gateway
        assignment.provenDefaultRoute = document.provenDefaultRoute.map { stored in
            DefaultRouteEntry(
                table: stored.table, length: stored.length, interfaces: Set(stored.interfaces),
                gateways: Set(stored.gateways.compactMap { IPAddress($0) }))
        }
        assignment.callers = Set(document.callers?.compactMap { IPAddress($0) } ?? [])
        assignment.controllers = addresses(document.controllers ?? [])
        for (announced, node) in document.announced ?? [:] {
            if let announced = addresses([announced]).first { assignment.announced[announced] = addresses([node]).first }
        }
        for stored in document.hostPorts ?? [] {
            let ports = Set(stored.ports.compactMap { PortRange($0) })
            for host in addresses(stored.hosts) { assignment.hostPorts[host] = ports }
        }
        for stored in document.lanHosts ?? [] {
            guard let range = CIDR(stored.range), let host = LANHost(range, ports: stored.ports.compactMap { PortRange($0) })
            else { continue }
            assignment.lanHosts.append(host)
        }
        for (host, text) in document.ipv6Hosts ?? [:] {
            if let host = IPAddress(host), let address = IPAddress(text), address.isIPv6 { assignment.ipv6Hosts[host] = address }
        }
        return assignment
    }

    func save(_ assignment: NodeAssignment) throws {
        var document = Document(
            address: "\(assignment.address)", ranges: assignment.ranges.map(\.description),
            hosts: assignment.hosts.map(\.description),
            internalIP: assignment.internalIP?.description, fallbacks: assignment.fallbacks.map(\.description),
            aliases: assignment.aliases.map(\.description), clusterPorts: assignment.clusterPorts.map(\.description),
            isDualStack: assignment.isDualStack, opensPodPorts: assignment.opensPodPorts,
            usedRanges: assignment.usedRanges.map(\.description),
            ipv6Hosts: Dictionary(uniqueKeysWithValues: assignment.ipv6Hosts.map { ("\($0)", "\($1)") }))
        document.controllers = assignment.controllers.map(\.description)
        document.announced = Dictionary(uniqueKeysWithValues: assignment.announced.map { ("\($0)", "\($1)") })
        document.hostPorts = Dictionary(grouping: assignment.hostPorts, by: \.value).map { ports, entries in
            StoredHostPorts(hosts: entries.map(\.key.description).sorted(), ports: ports.map(\.description).sorted())
        }
        document.provenDefaultRoute = assignment.provenDefaultRoute.map {
            StoredRoute(
                table: $0.table, length: $0.length, interfaces: $0.interfaces.sorted(),
                gateways: $0.gateways.map(\.description).sorted())
        }
        if !assignment.callers.isEmpty { document.callers = assignment.callers.map(\.description).sorted() }
        if !assignment.lanHosts.isEmpty {
            document.lanHosts = assignment.lanHosts.map {
                StoredLANHost(range: "\($0.range)", ports: $0.ports.map(\.description))
            }
            document.gateway = assignment.gateway
        }
        try self.file.save(document, isIndented: false)
    }

    func remove() { unlink(self.path) }
}
