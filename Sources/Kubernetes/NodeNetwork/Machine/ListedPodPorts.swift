import Support

/// The ports of host-network pods that a controller tells its workers to send through the tunnel. Pure.
///
/// A port stays listed while nobody listens there. Otherwise a client that redials a restarting pod would connect outside the
/// tunnel before the port is listed again, and that connection would stay unencrypted. The filter still closes the port.
struct ListedPodPorts: Sendable {
    private struct Port {
        var lastListening: Instant
        /// Since when a program of the machine itself has had the port.
        var takenSince: Instant?
    }

    /// How long a port stays listed after its pod has gone, in the daemon's running time. There is a limit because a listed port
    /// hides the same port of a machine in a worker's LAN that has the controller's address.
    static let memory: Duration = .seconds(86_400)
    /// The socket of a pod that is being deleted can look like the machine's own for a moment.
    static let takeOverTime: Duration = .seconds(10)

    private var ports: [Int: Port]

    init(stored: [Int], now: Instant) {
        self.ports = Dictionary(stored.map { ($0, Port(lastListening: now)) }) { first, _ in first }
    }

    /// Sorted.
    var numbers: [Int] { self.ports.keys.sorted() }

    /// - Parameter taken: the ports of the machine's own programs, which workers reach as they did before they joined.
    mutating func update(listening: Set<Int>, taken: Set<Int>, now: Instant) {
        for number in listening { self.ports[number] = Port(lastListening: now) }
        for (number, port) in self.ports {
            self.ports[number]?.takenSince = taken.contains(number) ? port.takenSince ?? now : nil
        }
        let current: [Int: Port] = self.ports.filter { _, port in
            now - port.lastListening < Self.memory && now - (port.takenSince ?? now) < Self.takeOverTime
        }
        let latestFirst: [(key: Int, value: Port)] = current.sorted {
            ($1.value.lastListening, $0.key) < ($0.value.lastListening, $1.key)
        }
        self.ports = Dictionary(uniqueKeysWithValues: latestFirst.prefix(PodPorts.limit).map { ($0.key, $0.value) })
    }
}
