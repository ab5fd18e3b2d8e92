import Addresses
import Netlink
import Support
import TunnelWire

/// Tells the ports of a Node's own programs from those of its pods. Workers send every other port into the tunnel. Pure.
struct ProgramWatch: Sendable {
    /// A program that restarts must keep its port, or the workers would reset their connections to it.
    static let memory: Duration = .seconds(30)
    /// How long a port in doubt must be the machine's before it counts. The socket of a pod that is being deleted can look like the
    /// machine's own for a moment, and a DNS query's looks like that of WireGuard at 51820.
    static let probation: Duration = .seconds(5)

    private struct Sighting {
        /// Nil while no socket has the port.
        var since: Instant?
        var last: Instant
        var isProven: Bool
    }

    private var sightings: [TransportPort: Sighting] = [:]
    /// The pods' ports at the last look; nil before the first.
    private var ofPods: Set<TransportPort>?
    private var listsUDP: Bool = true

    /// - Parameter stored: at boot, the daemon may start before the programs do.
    init(stored: ProgramPorts?, now: Instant) {
        for (transport, ranges) in [(Statement.Transport.tcp, stored?.tcp), (.udp, stored?.udp)] {
            for number in (ranges ?? []).filter({ $0 != Self.everyPort }).joined() {
                self.sightings[TransportPort(transport: transport, number: Int(number))] = Sighting(last: now, isProven: true)
            }
        }
    }

    private static let everyPort: ClosedRange<UInt16> = 1...65_535

    /// If the kernel does not list UDP sockets, any of those ports may be a VPN's on which a worker's link depends.
    var ports: ProgramPorts { ProgramPorts(tcp: self.ranges(.tcp), udp: self.listsUDP ? self.ranges(.udp) : [Self.everyPort]) }

    /// The TCP ports that are only remembered. Open connections keep them, as after `systemctl stop ssh`.
    func portsWithoutListener(among listeners: [BoundSocket]) -> Set<Int> {
        Set(self.sightings.keys.filter { $0.transport == .tcp }.map(\.number)).subtracting(listeners.map(\.port))
    }

    /// - Parameters:
    ///   - sockets: those that workers can reach.
    ///   - pods: the cgroups of pods.
    mutating func update(_ sockets: [BoundSocket], pods: Set<UInt64>, listsUDP: Bool, now: Instant) {
        func ports(ofPods: Bool) -> Set<TransportPort> {
            Set(sockets.filter { pods.contains($0.cgroup) == ofPods }.map { .init(transport: $0.transport, number: $0.port) })
        }
        let own: Set<TransportPort> = ports(ofPods: false)
        let ofPods: Set<TransportPort> = ports(ofPods: true).subtracting(own)
        self.sightings = self.sightings.filter { port, sighting in
            own.contains(port) || (sighting.isProven && now - sighting.last < Self.memory && !ofPods.contains(port))
        }
        for port in own {
            let since: Instant = self.sightings[port]?.since ?? now
            let isProven: Bool = self.sightings[port]?.isProven ?? !self.isInDoubt(port)
            self.sightings[port] = Sighting(since: since, last: now, isProven: isProven || now - since >= Self.probation)
        }
        self.ofPods = ofPods
        self.listsUDP = listsUDP
    }

    /// What is there at the first look has been there for an unknown time, and a worker may be about to depend on it.
    private func isInDoubt(_ port: TransportPort) -> Bool {
        guard let ofPods else { return false }
        return ofPods.contains(port) || (port.transport == .udp && port.number >= PodPorts.firstEphemeralPort)
    }

    private func ranges(_ transport: Statement.Transport) -> [ClosedRange<UInt16>] {
        let numbers: [UInt16] = self.sightings.filter { $0.key.transport == transport && $0.value.isProven }
            .map { UInt16($0.key.number) }.sorted()
        return numbers.reduce(into: []) { ranges, number in
            if let last = ranges.last, last.upperBound + 1 == number {
                ranges[ranges.count - 1] = last.lowerBound...number
            } else {
                ranges.append(number...number)
            }
        }
    }
}
