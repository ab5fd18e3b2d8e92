import Settings
import Support
import TestKit
import Workloads

/// Reads `topology:`.
enum TopologyReader {
    static func read(_ section: Section) -> TopologySpec {
        var topology = TopologySpec()
        topology.network = section.value("network", .word(NetworkMode.self, example: "namespaces")) ?? topology.network
        topology.hasNodeNetwork = section.value("node_network", .boolean) ?? false
        topology.engine = section.value("engine", .word(Topology.Engine.self, example: "etcd")) ?? topology.engine
        topology.servers = section.value("servers", .number(1...9, example: "3")) ?? topology.servers
        topology.spares = section.value("spares", .number(0...3, example: "1")) ?? topology.spares
        topology.clients = section.value("clients", .number(1...20, example: "2")) ?? topology.clients
        topology.fleet = section.value("fleet", .number(0...5_000, example: "300")) ?? topology.fleet
        topology.links = section.value("links", .number(1...9, example: "2")) ?? topology.links
        topology.isSupervised = section.value("supervised", .boolean) ?? false
        topology.needsFaultsBuild = section.value("faults_build", .boolean) ?? false
        topology.disk = section.value("disk", .size((1 << 20)...(1 << 30), example: "8MiB"))
        topology.roundTrip = section.value("round_trip", .time) ?? .zero
        topology.apiserverDelay = section.value("apiserver_delay", .time)
        topology.isBalanced = section.value("balanced", .boolean) ?? false
        topology.isProxied = (section.value("proxied", .boolean) ?? false) || topology.isBalanced
        topology.serverLines = self.lines("server", section)
        topology.serviceLines = self.lines("service", section)
        topology.clientLines = self.lines("client", section)
        section.finish()
        return topology
    }

    /// Configuration lines, each a quoted string.
    private static func lines(_ key: String, _ section: Section) -> [String] {
        (section.list(key, .line, example: "[\"drain_timeout: 10s\"]", most: 50) ?? []).map(\.value)
    }
}

/// Reads `traffic:`.
enum TrafficReader {
    static func read(_ section: Section) -> TrafficProfile {
        var traffic = TrafficProfile()
        traffic.new = section.value("new", .decimal(0...1_000, example: "20")) ?? traffic.new
        traffic.get = section.value("get", .decimal(0...500, example: "20")) ?? traffic.get
        traffic.watches = section.value("watches", .number(0...500, example: "10")) ?? traffic.watches
        if let interval = section.value("event_interval", .duration(.milliseconds(10)...(.seconds(60)), example: "200ms")) {
            traffic.eventInterval = Int(interval.wholeMilliseconds)
        }
        traffic.execs = section.value("execs", .number(0...200, example: "4")) ?? traffic.execs
        traffic.lists = section.value("lists", .decimal(0...100, example: "0.5")) ?? traffic.lists
        traffic.listBytes = section.value("list_bytes", .size(1...(64 << 20), example: "2MiB")) ?? traffic.listBytes
        traffic.uploads = section.value("uploads", .decimal(0...100, example: "0.5")) ?? traffic.uploads
        traffic.uploadBytes = section.value("upload_bytes", .size(1...(16 << 20), example: "1MiB")) ?? traffic.uploadBytes
        if let timeout = section.value("timeout", .duration(.milliseconds(100)...(.seconds(600)), example: "10s")) {
            traffic.timeout = timeout.inSeconds
        }
        traffic.mapped = section.value("mapped", .number(0...100, example: "2")) ?? traffic.mapped
        traffic.newPorts = section.value("new_ports", .decimal(0...10, example: "0.25")) ?? traffic.newPorts
        section.finish()
        return traffic
    }
}
