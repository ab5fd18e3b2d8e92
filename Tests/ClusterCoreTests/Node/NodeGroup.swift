import ClusterAPI
import Support
import TunnelWire

@testable import ClusterCore

/// Linked servers with zero-latency messages and disks, on a clock that jumps from one deadline to the next.
struct NodeGroup {
    private var nodes: [ServerName: ClusterNode] = [:]
    private var now = Instant(nanoseconds: 0)
    private var rng = SystemRandomNumberGenerator()
    private var events: [(event: ClusterEvent, to: ServerName)] = []
    /// How many clients were asked to move, and to which server.
    private(set) var spreads: [(count: Int, to: ServerName)] = []
    /// The requests that were answered.
    private(set) var answered: Set<UInt64> = []
    /// How often the clock has jumped to a deadline.
    private(set) var wakeUps = 0

    /// - Parameter peers: each server's configured peers, if they are not all servers.
    init(
        _ names: [ServerName], peers: [ServerName: [PeerAddress]] = [:], isAlone: Bool = false, ports: [ClosedRange<UInt16>] = []
    ) {
        for name in names {
            let own = Self.identity(name)
            self.nodes[name] = ClusterNode(
                configuration: ClusterConfiguration(
                    name: name, id: own.id, instance: own.instance, addresses: [Self.address(name)],
                    peers: peers[name] ?? names.map(Self.address), isAlone: isAlone, electionTimeout: .milliseconds(100),
                    ports: ports),
                stored: nil, now: self.now, rng: &self.rng)
            self.feed(.timer, to: name)
        }
        for name in names { for peer in names where peer != name { self.feed(.linked(Self.identity(peer)), to: name) } }
    }

    static func address(_ name: ServerName) -> PeerAddress { PeerAddress(host: "\(name).test", port: 17_000) }

    private static func identity(_ name: ServerName) -> PeerIdentity {
        let number = UInt64(name.utf8.first ?? 0)
        return PeerIdentity(name: name, id: WireID(high: 1, low: number), instance: WireID(high: 2, low: number))
    }

    /// The servers that consider themselves the leader.
    var leaders: [ServerName] { self.nodes.keys.sorted().filter { self.nodes[$0]?.leadership.role == .leader } }

    func mappedPorts(at name: ServerName) -> [MappedPort] { self.nodes[name]?.mappedPorts ?? [] }

    /// The event's effects reach all servers immediately.
    mutating func feed(_ event: ClusterEvent, to name: ServerName) {
        self.events.append((event, name))
        guard self.events.count == 1 else { return }
        while let next = self.events.first {
            for action in self.nodes[next.to]?.on(next.event, now: self.now, rng: &self.rng) ?? [] {
                switch action {
                case .store(_, let ticket): self.events.append((.stored(ticket: ticket), next.to))
                case .send(let message, let peer): self.events.append((.received(message, from: next.to), peer))
                case .spread(let count, let server): self.spreads.append((count, server))
                case .answered(let id, _): self.answered.insert(id)
                default: break
                }
            }
            self.events.removeFirst()
        }
    }

    mutating func run(_ span: Duration) {
        let end = self.now + span
        while let due = self.nodes.values.compactMap(\.deadline).min(), due <= end {
            self.now = max(self.now, due)
            self.wakeUps += 1
            for name in self.nodes.keys.sorted() {
                if let deadline = self.nodes[name]?.deadline, deadline <= self.now { self.feed(.timer, to: name) }
            }
        }
        self.now = end
    }

    mutating func serve(at name: ServerName) {
        let record = ServiceRecord(isHealthy: true, mayHedgeDial: false)
        self.feed(.set(RegistryKey(.service, "apiserver"), .service(record)), to: name)
    }

    mutating func drain(_ name: ServerName, _ isDraining: Bool = true) {
        let record = ServerRecord(clientAddresses: [], isDraining: isDraining, software: "")
        self.feed(.set(RegistryKey(.server, name), .server(record)), to: name)
    }

    /// Connects the clients numbered `range` to a server.
    mutating func connect(_ range: Range<Int>, at name: ServerName) {
        for number in range {
            let id = WireID(high: 3, low: UInt64(number))
            let record = ClientRecord(installation: id, instance: id, address: "", since: 0, exposures: [])
            self.feed(.set(RegistryKey(.client, "worker-\(number)"), .client(record)), to: name)
        }
    }
}
