import Support
import TunnelWire

/// A client of the simulated cluster.
struct SimulatedClient: Sendable {
    let name: String
    var installation: WireID
    let exposures: [String]
    /// The servers that hold a session of it.
    var servers: Set<Int> = []
}

/// The clients of a run and their level of activity.
struct ClientPlan: Sendable {
    var clients: [SimulatedClient] = []
    /// The range of dynamic ports: small enough that ports are reused.
    let ports: ClosedRange<UInt16>
    let retention: Duration
    /// The time between two client actions.
    let spacing: ClosedRange<Duration>
    /// Makes every record different from all before.
    var stamp: UInt64 = 0
    /// The clients that got a new installation while a leader was isolated, each with its previous installation.
    var rushed: [(client: String, installation: WireID)] = []
    var isOver = false

    init(servers: Int, random: inout SeededGenerator) {
        let count = 4 + random.below(servers * 3)
        for index in 0..<count {
            let exposures = random.chance(0.3) ? ["kubelet", "ssh"] : ["kubelet"]
            self.clients.append(
                SimulatedClient(name: "c\(index)", installation: .random(using: &random), exposures: exposures))
        }
        let wanted = self.clients.reduce(0) { $0 + $1.exposures.count }
        // Sometimes there are fewer ports than exposures.
        self.ports = 20_000...UInt16(20_000 + max(2, wanted * (60 + random.below(60)) / 100))
        self.retention = .seconds([2, 10, 30, 120, 3_600][random.below(5)])
        self.spacing = random.chance(0.5) ? .milliseconds(20) ... .milliseconds(500) : .milliseconds(200) ... .seconds(3)
    }

    /// A server is gone, and with it its sessions.
    mutating func lost(_ server: Int) {
        for index in self.clients.indices { self.clients[index].servers.remove(server) }
    }
}
